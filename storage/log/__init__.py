"""Owns the open log of one partition: appends, reads, rolls, flushes, truncation and retention.

It corresponds to Kafka's UnifiedLog, LocalLog and LogValidator. `unified_log.Log` has the frequent
operations, and the other modules have the rest as functions of a log.

Unlike in Kafka, the high watermark belongs to the partition, and is passed in. An append usually
checks only the batch's header and CRC, and not its records (`validator`). Work that waits for the
disk is yielded in steps, which the broker runs in threads.
"""
