"""Broker keys that can only be set dynamically: replication throttles in bytes per second.

Source: QuotaConfig.
"""

LEADER_RATE = "leader.replication.throttled.rate"
FOLLOWER_RATE = "follower.replication.throttled.rate"
MOVE_RATE = "replica.alter.log.dirs.io.max.bytes.per.second"

QUOTA_KEYS = (LEADER_RATE, FOLLOWER_RATE, MOVE_RATE)
