"""Owns a log's idempotent and transactional producers: sequences, epochs and open transactions.

It corresponds to Kafka's ProducerStateManager, ProducerStateEntry, ProducerAppendInfo, SnapshotFile
and VerificationStateEntry.

Kafka's snapshots have only each producer's last batch, and are deleted up to the log start offset.
Ours have the last five and outlast deleted records, so that a retry is recognised after a restart.
"""
