"""The partition of a key, chosen as Java's clients choose it, so that all clients agree."""

from kbroker.storage.record.scanning import scanner

murmur2, partition_for_key = scanner.murmur2, scanner.partition_for_key
