"""Chaos mode: injects faults that are rare in Apache Kafka, chosen by a random seed.

Beside each broker, `scout.py` describes requests to the test hub (`Hub`). There,
`director.py` decides which of them get a fault, from those in `repertoire.py` that `cautions.py`
allows. Each injected fault is an ordinary fault rule, so the same rules replay it without chaos.

Imported only with kbroker.chaos.
"""
