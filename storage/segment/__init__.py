"""Owns a segment: its file of batches, and its offset, time and transaction indexes.

It corresponds to Kafka's LogSegment, LogSegments, FileRecords, AbstractIndex, OffsetIndex,
TimeIndex and TransactionIndex.

Unlike in Kafka, a segment opens its file only at its first use, and then compares its indexes with
the batches. A transaction index has a checksum in an `.aborts` file, so that its loss is noticed.
"""
