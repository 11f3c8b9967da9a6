"""Owns one of `log.dirs`: its lock, its identity, its logs, its checkpoints and its clean stop.

It corresponds to Kafka's LogManager, for one directory. The broker's `log_dirs/` has the rest.

Unlike in Kafka, a log is opened only when the metadata asks for it, and a checkpoint is written
only if an offset has changed. A directory is refused if deleted records would come back without its
lost `log-start-offset-checkpoint`.
"""
