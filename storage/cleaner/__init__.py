"""Owns compaction: which offsets of a log are due, and the rewriting of their segments.

It corresponds to Kafka's Cleaner, CleanedTransactionMetadata and
LogCleanerManager.cleanableOffsets. The broker's `log_dirs/cleaner.py` chooses logs and runs the
steps, as LogCleaner does.

Unlike in Kafka, the map of keys holds the keys themselves, not their hashes. The headers of an
idempotent producer's last five batches stay, so that a new replica recognises their retries.
Each leader epoch keeps its first batch, if only as an empty one, which consumers are not sent.
"""
