"""Owns the opening of one log: it finds the segments, and recovers them after a crash.

It corresponds to Kafka's LogLoader and LogSegment.recover.

Unlike in Kafka, a log is not read after a clean stop if its segments still have their sizes. Lost
records are reported, but never fetched again. A batch whose offset goes back counts as a torn
write.
"""
