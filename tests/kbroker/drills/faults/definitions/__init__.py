"""Each fault does what its name and its row in the reference say.

The tables of these tests are written from the reference and from Apache Kafka's behaviour. A row is
the test of one fault, and no table must have them all.
"""
