"""Owns the opening of one log: it finds the segments, and recovers them after a crash.

It corresponds to Kafka's LogLoader and LogSegment.recover.

After a clean stop, Kafka reads the end of each log. We read no segment if all still have their
sizes. Unlike in Kafka, records that are lost between segments are reported, and a batch whose
offset goes back counts as a torn write.
"""
