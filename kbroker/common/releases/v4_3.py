"""Apache Kafka 4.3.0, as it differs from 4.4.0. Made by `python -m tests.interop.releases 4.3.0`."""
# fmt: off
# ruff: noqa: E501

from . import v4_4 as later
from .difference import changed

VERSION = "4.3.0"

# API key: (oldest version, latest stable version, latest of all, kinds of listener).
APIS = changed(
    later.APIS,
    without=(
        93, 94,
    ),
    other={
        18: (0, 4, 4, ("BROKER", "CONTROLLER")),
        28: (0, 5, 5, ("BROKER",)),
        42: (0, 2, 2, ("BROKER",)),
        88: (0, 0, 0, ("BROKER",)),
        89: (0, 0, 0, ("BROKER",)),
    },
)

# Level of metadata.version: (its name, whether it changes the metadata).
METADATA_VERSIONS = changed(
    later.METADATA_VERSIONS,
    without=(
        32, 33, 34,
    ),
    other={},
)

# The level of metadata.version that a new cluster gets.
METADATA_VERSION_LATEST = 30

# Feature: (highest level in production, what a level needs, from which metadata.version on a cluster gets which level).
FEATURES = changed(
    later.FEATURES,
    without=(),
    other={
        "share.version": (1, {}, {28: 1}),
    },
)

# Record: (lowest version, highest version).
RECORDS = changed(
    later.RECORDS,
    without=(
        "AbortedTxn", "UnregisterControllerRecord",
    ),
    other={},
)

# The most elements of an array that are decoded.
ELEMENTS_MAX = None

# The most tagged fields of a section that are decoded.
TAGGED_FIELDS_MAX = None

# Error code: (name, whether a client may try again, text).
ERRORS = changed(
    later.ERRORS,
    without=(
        134, 135, 136,
    ),
    other={
        124: ("FENCED_STATE_EPOCH", False, "The share coordinator rejected the request because the share-group state epoch did not match."),
    },
)

# Key: (type, default, valid values, how it is changed, internal, synonyms).
BROKER_KEYS = changed(
    later.BROKER_KEYS,
    without=(
        "errors.deadletterqueue.auto.create.topics.enable", "errors.deadletterqueue.topic.name.prefix",
        "group.consumer.assignor.offload.enable", "group.share.assignor.offload.enable",
        "group.share.dlq.manager.class.name", "group.streams.acceptable.recovery.lag",
        "group.streams.assignor.offload.enable", "group.streams.assignors", "group.streams.max.warmup.replicas",
        "group.streams.min.task.offset.interval.ms", "group.streams.num.warmup.replicas",
        "group.streams.rack.aware.assignment.tags", "group.streams.task.offset.interval.ms",
        "group.streams.topology.description.plugin.class", "log.remote.copy.lag.bytes", "log.remote.copy.lag.ms",
        "max.decompressed.message.bytes", "sasl.oauthbearer.allow.unverified.audience",
        "sasl.oauthbearer.allow.unverified.issuer",
    ),
    other={},
)

# The keys of topics, in the same form.
TOPIC_KEYS = changed(
    later.TOPIC_KEYS,
    without=(
        "errors.deadletterqueue.group.enable", "max.decompressed.message.bytes", "remote.copy.lag.bytes",
        "remote.copy.lag.ms",
    ),
    other={},
)

# The keys of groups.
GROUP_KEYS = changed(
    later.GROUP_KEYS,
    without=(
        "consumer.assignor.offload.enable", "errors.deadletterqueue.copy.record.enable",
        "errors.deadletterqueue.topic.name", "share.assignor.offload.enable", "streams.acceptable.recovery.lag",
        "streams.assignor.name", "streams.assignor.offload.enable", "streams.num.warmup.replicas",
        "streams.rack.aware.assignment.tags", "streams.task.offset.interval.ms",
    ),
    other={},
)

# The keys of client metrics subscriptions.
CLIENT_METRICS_KEYS = later.CLIENT_METRICS_KEYS
