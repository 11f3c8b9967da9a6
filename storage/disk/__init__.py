"""Owns all access to the file system: open files, syncs, and the removal of files.

Kafka uses java.nio directly, with LocalLog.deleteSegmentFiles for delayed deletion.

Unlike in Kafka, every call goes through one interface, so that tests can simulate a disk. A full
disk does not fail its log directory, and some space is reserved for cleaning it up. What recovery
removes is kept in a quarantine, and not deleted.
"""
