"""Owns the metadata image: the state of the cluster that replaying the metadata log gives.

It corresponds to Kafka's MetadataImage and MetadataDelta. Unlike Kafka's, the image changes in
place, and a delta only names what has changed.
"""
