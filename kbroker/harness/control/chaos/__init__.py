"""Provokes, from a seed, what Apache Kafka does only rarely. Imported only with kbroker.chaos.

Beside each broker, `scout.py` describes requests to the hub. There, `director.py` decides which of
them to hit, with an effect from `repertoire.py` that `cautions.py` does not forbid. Each hit is an
ordinary fault rule, so the same rules repeat it without chaos.
"""
