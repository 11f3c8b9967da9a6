"""Keeps partition logs in Apache Kafka's files, with blocking calls behind the `Disk` interface.

It corresponds to Kafka's org.apache.kafka.storage.internals. Each package imports only later ones
in this list: `log_dir`, `cleaner` and `loader`, `log`, `producer`, `segment`, `checkpoint` and
`record`, `disk`. Their `__init__.py` import nothing, so that a start loads only the modules it
uses.

The segments are the truth about a log (`Log.reconcile`). Any other file can be valid in form and
still be outdated, so it is compared with them: see `clean_shutdown_sizes`, `index_checks` and
`epoch_rebuild`. `tests/kbroker/broker/node/side_files.py` lists every kind of file, and its test
damages each.
"""
