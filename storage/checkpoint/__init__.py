"""Owns the formats of the small text files, and the leader epochs of a log.

It corresponds to Kafka's OffsetCheckpointFile, LeaderEpochCheckpointFile, PartitionMetadataFile,
CleanShutdownFileHandler, MetaProperties and LeaderEpochFileCache.

Kafka writes a log's leader epochs at each election. We write them with its next flush, so that an
election waits for no disk.
"""
