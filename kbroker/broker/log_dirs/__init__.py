"""Owns a broker's log directories: places and moves logs, and handles a failed directory.

It also schedules retention, checkpoints and compaction, like Kafka's LogManager and LogCleaner.
The work on the files is done by `storage/`.
"""
