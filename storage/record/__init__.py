"""Owns the bytes of records and batches in all three formats, and their compression. No I/O.

It corresponds to Kafka's DefaultRecordBatch, DefaultRecord, AbstractLegacyRecordBatch,
MemoryRecordsBuilder and the package org.apache.kafka.common.compress.

Unlike in Kafka, batches stay views of bytes, and their records are decoded only on demand. The
decompressed size of a batch has a limit.
"""
