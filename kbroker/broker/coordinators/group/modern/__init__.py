"""Membership, epochs and timers of all groups whose assignments the coordinator computes.

Kafka calls them modern groups. A group is the latest value of each of its records (`group`). A
decision writes records through a `change`. `groups` holds the groups of one shard, and `rules` has
the steps that all heartbeats share. Each type is a package with a row in `../types.py`.
"""
