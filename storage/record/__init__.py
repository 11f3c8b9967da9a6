"""Owns the bytes of records and batches in all three formats, and their compression. No I/O.

It corresponds to Kafka's DefaultRecordBatch, DefaultRecord, AbstractLegacyRecordBatch,
MemoryRecordsBuilder and the package org.apache.kafka.common.compress.

As in Kafka, a batch is a view of bytes, and its records are decoded only on demand. Unlike in
Kafka, the decompressed size of a batch has a limit.
"""
