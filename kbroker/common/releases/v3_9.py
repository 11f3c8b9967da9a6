"""Apache Kafka 3.9.1, as it differs from 4.3.0. Made by `python -m tests.interop.releases 3.9.1`."""
# fmt: off
# ruff: noqa: E501

from . import v4_3 as later
from .difference import changed

VERSION = "3.9.1"

# API key: (oldest version, latest stable version, latest of all, kinds of listener).
APIS = changed(
    later.APIS,
    without=(
        76, 77, 78, 79, 83, 84, 85, 86, 87, 88, 89, 90, 91, 92,
    ),
    other={
        0: (0, 11, 11, ("BROKER",)),
        1: (0, 17, 17, ("BROKER", "CONTROLLER")),
        2: (0, 9, 9, ("BROKER",)),
        3: (0, 12, 12, ("BROKER",)),
        7: (0, 3, 3, ("CONTROLLER",)),
        8: (0, 9, 9, ("BROKER",)),
        9: (0, 9, 9, ("BROKER",)),
        15: (0, 5, 5, ("BROKER",)),
        19: (0, 7, 7, ("BROKER", "CONTROLLER")),
        20: (0, 6, 6, ("BROKER", "CONTROLLER")),
        22: (0, 5, 5, ("BROKER",)),
        23: (0, 4, 4, ("BROKER",)),
        26: (0, 4, 4, ("BROKER",)),
        27: (0, 1, 1, ("BROKER",)),
        28: (0, 4, 4, ("BROKER",)),
        29: (0, 3, 3, ("BROKER", "CONTROLLER")),
        30: (0, 3, 3, ("BROKER", "CONTROLLER")),
        31: (0, 3, 3, ("BROKER", "CONTROLLER")),
        32: (0, 4, 4, ("BROKER", "CONTROLLER")),
        34: (0, 2, 2, ("BROKER",)),
        35: (0, 4, 4, ("BROKER",)),
        38: (0, 3, 3, ("BROKER", "CONTROLLER")),
        39: (0, 2, 2, ("BROKER", "CONTROLLER")),
        40: (0, 2, 2, ("BROKER", "CONTROLLER")),
        41: (0, 3, 3, ("BROKER", "CONTROLLER")),
        45: (0, 0, 0, ("BROKER", "CONTROLLER")),
        52: (0, 1, 1, ("CONTROLLER",)),
        56: (0, 3, 3, ("CONTROLLER",)),
        57: (0, 1, 1, ("BROKER", "CONTROLLER")),
        60: (0, 1, 1, ("BROKER", "CONTROLLER")),
        63: (0, 1, 1, ("CONTROLLER",)),
        66: (0, 1, 1, ("BROKER",)),
        68: (0, 0, 0, ("BROKER",)),
        69: (0, 0, 0, ("BROKER",)),
        74: (0, 0, 0, ("BROKER",)),
        80: (0, 0, 0, ("BROKER", "CONTROLLER")),
    },
)

# Level of metadata.version: (its name, whether it changes the metadata).
METADATA_VERSIONS = changed(
    later.METADATA_VERSIONS,
    without=(
        24, 25, 26, 27, 28, 29, 30, 31,
    ),
    other={
        1: ("3.0-IV1", True),
        2: ("3.1-IV0", False),
        3: ("3.2-IV0", True),
        4: ("3.3-IV0", False),
        5: ("3.3-IV1", True),
        6: ("3.3-IV2", True),
        22: ("4.0-IV0", True),
        23: ("4.0-IV1", False),
    },
)

# The level of metadata.version that a new cluster gets.
METADATA_VERSION_LATEST = 21

# Feature: (highest level in production, what a level needs, from which metadata.version on a cluster gets which level).
FEATURES = changed(
    later.FEATURES,
    without=(
        "eligible.leader.replicas.version", "group.version", "share.version", "streams.version", "transaction.version",
    ),
    other={},
)

# Record: (lowest version, highest version).
RECORDS = changed(
    later.RECORDS,
    without=(
        "ClearElrRecord", "ConsumerGroupRegularExpressionKey", "ConsumerGroupRegularExpressionValue",
        "ControlRecordTypeSchema", "EndTxnMarker", "LegacyOffsetCommitKey", "LegacyOffsetCommitValue",
        "ShareGroupCurrentMemberAssignmentKey", "ShareGroupCurrentMemberAssignmentValue",
        "ShareGroupStatePartitionMetadataKey", "ShareGroupStatePartitionMetadataValue",
        "ShareGroupTargetAssignmentMemberKey", "ShareGroupTargetAssignmentMemberValue",
        "ShareGroupTargetAssignmentMetadataKey", "ShareGroupTargetAssignmentMetadataValue", "ShareSnapshotKey",
        "ShareSnapshotValue", "ShareUpdateKey", "ShareUpdateValue", "StreamsGroupCurrentMemberAssignmentKey",
        "StreamsGroupCurrentMemberAssignmentValue", "StreamsGroupMemberMetadataKey", "StreamsGroupMemberMetadataValue",
        "StreamsGroupMetadataKey", "StreamsGroupMetadataValue", "StreamsGroupTargetAssignmentMemberKey",
        "StreamsGroupTargetAssignmentMemberValue", "StreamsGroupTargetAssignmentMetadataKey",
        "StreamsGroupTargetAssignmentMetadataValue", "StreamsGroupTopologyKey", "StreamsGroupTopologyValue",
    ),
    other={
        "BrokerRegistrationChangeRecord": (0, 2),
        "ConsumerGroupCurrentMemberAssignmentKey": (8, 8),
        "ConsumerGroupMemberMetadataKey": (5, 5),
        "ConsumerGroupMetadataKey": (3, 3),
        "ConsumerGroupPartitionMetadataKey": (4, 4),
        "ConsumerGroupTargetAssignmentMemberKey": (7, 7),
        "ConsumerGroupTargetAssignmentMetadataKey": (6, 6),
        "GroupMetadataKey": (2, 2),
        "OffsetCommitKey": (0, 1),
        "RegisterBrokerRecord": (0, 3),
        "ShareGroupMemberMetadataKey": (10, 10),
        "ShareGroupMetadataKey": (11, 11),
        "ShareGroupPartitionMetadataKey": (9, 9),
        "ShareGroupPartitionMetadataValue": (0, 0),
    },
)

# The most elements of an array that are decoded.
ELEMENTS_MAX = None

# The most tagged fields of a section that are decoded.
TAGGED_FIELDS_MAX = None

# Error code: (name, whether a client may try again, text).
ERRORS = changed(
    later.ERRORS,
    without=(
        128, 129, 130, 131, 132, 133,
    ),
    other={
        24: ("INVALID_GROUP_ID", False, "The configured groupId is invalid."),
        81: ("GROUP_MAX_SIZE_REACHED", False, "The consumer group has reached its max size."),
    },
)

# Key: (type, default, valid values, how it is changed, internal, synonyms).
BROKER_KEYS = changed(
    later.BROKER_KEYS,
    without=(
        "add.partitions.to.txn.retry.backoff.max.ms", "add.partitions.to.txn.retry.backoff.ms", "config.providers",
        "controller.performance.always.log.threshold.ms", "controller.performance.sample.period.ms",
        "controller.quorum.auto.join.enable", "controller.quorum.fetch.max.bytes",
        "controller.quorum.fetch.snapshot.max.bytes", "cordoned.log.dirs", "follower.fetch.last.tiered.offset.enable",
        "group.consumer.assignment.interval.ms", "group.consumer.max.assignment.interval.ms",
        "group.consumer.min.assignment.interval.ms", "group.consumer.regex.refresh.interval.ms",
        "group.coordinator.background.threads", "group.coordinator.cached.buffer.max.bytes",
        "group.share.assignment.interval.ms", "group.share.assignors", "group.share.initialize.retry.interval.ms",
        "group.share.max.assignment.interval.ms", "group.share.max.delivery.count.limit",
        "group.share.max.partition.max.record.locks", "group.share.max.share.sessions",
        "group.share.min.assignment.interval.ms", "group.share.min.delivery.count.limit",
        "group.share.min.partition.max.record.locks", "group.share.persister.class.name",
        "group.streams.assignment.interval.ms", "group.streams.heartbeat.interval.ms",
        "group.streams.initial.rebalance.delay.ms", "group.streams.max.assignment.interval.ms",
        "group.streams.max.heartbeat.interval.ms", "group.streams.max.session.timeout.ms", "group.streams.max.size",
        "group.streams.max.standby.replicas", "group.streams.min.assignment.interval.ms",
        "group.streams.min.heartbeat.interval.ms", "group.streams.min.session.timeout.ms",
        "group.streams.num.standby.replicas", "group.streams.session.timeout.ms",
        "internal.metadata.delete.delay.millis", "internal.metadata.log.segment.bytes",
        "internal.metadata.max.batch.size.in.bytes", "remote.list.offsets.request.timeout.ms",
        "remote.log.index.file.cache.ttl.ms", "remote.log.manager.follower.thread.pool.size",
        "sasl.oauthbearer.assertion.algorithm", "sasl.oauthbearer.assertion.claim.aud",
        "sasl.oauthbearer.assertion.claim.exp.seconds", "sasl.oauthbearer.assertion.claim.iss",
        "sasl.oauthbearer.assertion.claim.jti.include", "sasl.oauthbearer.assertion.claim.nbf.seconds",
        "sasl.oauthbearer.assertion.claim.sub", "sasl.oauthbearer.assertion.file",
        "sasl.oauthbearer.assertion.private.key.file", "sasl.oauthbearer.assertion.private.key.passphrase",
        "sasl.oauthbearer.assertion.template.file", "sasl.oauthbearer.client.credentials.client.id",
        "sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.jwt.retriever.class",
        "sasl.oauthbearer.jwt.validator.class", "sasl.oauthbearer.scope", "share.coordinator.append.linger.ms",
        "share.coordinator.cached.buffer.max.bytes", "share.coordinator.cold.partition.snapshot.interval.ms",
        "share.coordinator.load.buffer.size", "share.coordinator.snapshot.update.records.per.snapshot",
        "share.coordinator.state.topic.compression.codec", "share.coordinator.state.topic.min.isr",
        "share.coordinator.state.topic.num.partitions", "share.coordinator.state.topic.prune.interval.ms",
        "share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.segment.bytes",
        "share.coordinator.threads", "share.coordinator.write.timeout.ms",
        "share.fetch.purgatory.purge.interval.requests", "transaction.two.phase.commit.enable",
    ),
    other={
        "advertised.listeners": ("STRING", None, None, "per-broker", False, ("advertised.listeners",)),
        "auto.include.jmx.reporter": ("BOOLEAN", "true", None, "read-only", False, ("auto.include.jmx.reporter",)),
        "broker.id.generation.enable": ("BOOLEAN", "true", None, "read-only", False, ("broker.id.generation.enable",)),
        "control.plane.listener.name": ("STRING", None, None, "read-only", False, ("control.plane.listener.name",)),
        "controlled.shutdown.max.retries": ("INT", "3", None, "read-only", False, ("controlled.shutdown.max.retries",)),
        "controlled.shutdown.retry.backoff.ms": ("LONG", "5000", None, "read-only", False, ("controlled.shutdown.retry.backoff.ms",)),
        "controller.listener.names": ("STRING", None, None, "read-only", False, ("controller.listener.names",)),
        "controller.quorum.append.linger.ms": ("INT", "25", None, "read-only", False, ("controller.quorum.append.linger.ms",)),
        "controller.quorum.election.backoff.max.ms": ("INT", "1000", None, "read-only", False, ("controller.quorum.election.backoff.max.ms",)),
        "controller.quorum.election.timeout.ms": ("INT", "1000", None, "read-only", False, ("controller.quorum.election.timeout.ms",)),
        "controller.quorum.fetch.timeout.ms": ("INT", "2000", None, "read-only", False, ("controller.quorum.fetch.timeout.ms",)),
        "controller.quorum.request.timeout.ms": ("INT", "2000", None, "read-only", False, ("controller.quorum.request.timeout.ms",)),
        "controller.quorum.retry.backoff.ms": ("INT", "20", None, "read-only", False, ("controller.quorum.retry.backoff.ms",)),
        "delegation.token.master.key": ("PASSWORD", None, None, "read-only", False, ("delegation.token.master.key",)),
        "early.start.listeners": ("STRING", None, None, "read-only", False, ("early.start.listeners",)),
        "eligible.leader.replicas.enable": ("BOOLEAN", "false", None, "read-only", False, ("eligible.leader.replicas.enable",)),
        "group.consumer.assignors": ("LIST", "org.apache.kafka.coordinator.group.assignor.UniformAssignor,org.apache.kafka.coordinator.group.assignor.RangeAssignor", None, "read-only", False, ("group.consumer.assignors",)),
        "group.consumer.migration.policy": ("STRING", "disabled", "(case insensitive) [DISABLED, DOWNGRADE, UPGRADE, BIDIRECTIONAL]", "read-only", True, ("group.consumer.migration.policy",)),
        "group.coordinator.append.linger.ms": ("INT", "10", "[0,...]", "read-only", False, ("group.coordinator.append.linger.ms",)),
        "group.coordinator.new.enable": ("BOOLEAN", "false", None, "read-only", True, ("group.coordinator.new.enable",)),
        "group.coordinator.rebalance.protocols": ("LIST", "classic", "[consumer, classic, share, unknown]", "read-only", False, ("group.coordinator.rebalance.protocols",)),
        "group.coordinator.threads": ("INT", "1", "[1,...]", "read-only", False, ("group.coordinator.threads",)),
        "group.share.enable": ("BOOLEAN", "false", None, "read-only", True, ("group.share.enable",)),
        "group.share.max.groups": ("SHORT", "10", "[1,...,100]", "read-only", False, ("group.share.max.groups",)),
        "group.share.max.size": ("SHORT", "200", "[10,...,1000]", "read-only", False, ("group.share.max.size",)),
        "group.share.partition.max.record.locks": ("INT", "200", "[100,...,10000]", "read-only", False, ("group.share.partition.max.record.locks",)),
        "group.share.record.lock.duration.ms": ("INT", "30000", "[1000,...,60000]", "read-only", False, ("group.share.record.lock.duration.ms",)),
        "inter.broker.protocol.version": ("STRING", "3.9-IV0", "[0.8.0, 0.8.1, 0.8.2, 0.9.0, 0.10.0-IV0, 0.10.0-IV1, 0.10.1-IV0, 0.10.1-IV1, 0.10.1-IV2, 0.10.2-IV0, 0.11.0-IV0, 0.11.0-IV1, 0.11.0-IV2, 1.0-IV0, 1.1-IV0, 2.0-IV0, 2.0-IV1, 2.1-IV0, 2.1-IV1, 2.1-IV2, 2.2-IV0, 2.2-IV1, 2.3-IV0, 2.3-IV1, 2.4-IV0, 2.4-IV1, 2.5-IV0, 2.6-IV0, 2.7-IV0, 2.7-IV1, 2.7-IV2, 2.8-IV0, 2.8-IV1, 3.0-IV0, 3.0-IV1, 3.1-IV0, 3.2-IV0, 3.3-IV0, 3.3-IV1, 3.3-IV2, 3.3-IV3, 3.4-IV0, 3.5-IV0, 3.5-IV1, 3.5-IV2, 3.6-IV0, 3.6-IV1, 3.6-IV2, 3.7-IV0, 3.7-IV1, 3.7-IV2, 3.7-IV3, 3.7-IV4, 3.8-IV0, 3.9-IV0, 4.0-IV0, 4.0-IV1]", "read-only", False, ("inter.broker.protocol.version",)),
        "kafka.metrics.reporters": ("LIST", "", None, "read-only", False, ("kafka.metrics.reporters",)),
        "leader.imbalance.per.broker.percentage": ("INT", "10", None, "read-only", False, ("leader.imbalance.per.broker.percentage",)),
        "listeners": ("STRING", "PLAINTEXT://:9092", None, "per-broker", False, ("listeners",)),
        "log.dir": ("STRING", "/tmp/kafka-logs", None, "read-only", False, ("log.dir",)),
        "log.dirs": ("STRING", None, None, "read-only", False, ("log.dirs",)),
        "log.message.downconversion.enable": ("BOOLEAN", "true", None, "cluster-wide", False, ("log.message.downconversion.enable",)),
        "log.message.format.version": ("STRING", "3.0-IV1", "[0.8.0, 0.8.1, 0.8.2, 0.9.0, 0.10.0-IV0, 0.10.0-IV1, 0.10.1-IV0, 0.10.1-IV1, 0.10.1-IV2, 0.10.2-IV0, 0.11.0-IV0, 0.11.0-IV1, 0.11.0-IV2, 1.0-IV0, 1.1-IV0, 2.0-IV0, 2.0-IV1, 2.1-IV0, 2.1-IV1, 2.1-IV2, 2.2-IV0, 2.2-IV1, 2.3-IV0, 2.3-IV1, 2.4-IV0, 2.4-IV1, 2.5-IV0, 2.6-IV0, 2.7-IV0, 2.7-IV1, 2.7-IV2, 2.8-IV0, 2.8-IV1, 3.0-IV0, 3.0-IV1, 3.1-IV0, 3.2-IV0, 3.3-IV0, 3.3-IV1, 3.3-IV2, 3.3-IV3, 3.4-IV0, 3.5-IV0, 3.5-IV1, 3.5-IV2, 3.6-IV0, 3.6-IV1, 3.6-IV2, 3.7-IV0, 3.7-IV1, 3.7-IV2, 3.7-IV3, 3.7-IV4, 3.8-IV0, 3.9-IV0, 4.0-IV0, 4.0-IV1]", "read-only", False, ("log.message.format.version",)),
        "log.message.timestamp.after.max.ms": ("LONG", "9223372036854775807", "[0,...]", "cluster-wide", False, ("log.message.timestamp.after.max.ms",)),
        "log.message.timestamp.difference.max.ms": ("LONG", "9223372036854775807", "[0,...]", "cluster-wide", False, ("log.message.timestamp.difference.max.ms",)),
        "log.segment.bytes": ("INT", "1073741824", "[14,...]", "cluster-wide", False, ("log.segment.bytes",)),
        "metadata.log.segment.bytes": ("INT", "1073741824", "[12,...]", "read-only", False, ("metadata.log.segment.bytes",)),
        "metadata.log.segment.min.bytes": ("INT", "8388608", "[12,...]", "read-only", True, ("metadata.log.segment.min.bytes",)),
        "metric.reporters": ("LIST", "", None, "cluster-wide", False, ("metric.reporters",)),
        "node.id": ("INT", "-1", None, "read-only", False, ("node.id",)),
        "num.recovery.threads.per.data.dir": ("INT", "1", "[1,...]", "cluster-wide", False, ("num.recovery.threads.per.data.dir",)),
        "num.replica.fetchers": ("INT", "1", None, "cluster-wide", False, ("num.replica.fetchers",)),
        "offsets.commit.required.acks": ("SHORT", "-1", None, "read-only", False, ("offsets.commit.required.acks",)),
        "password.encoder.cipher.algorithm": ("STRING", "AES/CBC/PKCS5Padding", None, "read-only", False, ("password.encoder.cipher.algorithm",)),
        "password.encoder.iterations": ("INT", "4096", "[1024,...]", "read-only", False, ("password.encoder.iterations",)),
        "password.encoder.key.length": ("INT", "128", "[8,...]", "read-only", False, ("password.encoder.key.length",)),
        "password.encoder.keyfactory.algorithm": ("STRING", None, None, "read-only", False, ("password.encoder.keyfactory.algorithm",)),
        "password.encoder.old.secret": ("PASSWORD", None, None, "read-only", False, ("password.encoder.old.secret",)),
        "password.encoder.secret": ("PASSWORD", None, None, "read-only", False, ("password.encoder.secret",)),
        "process.roles": ("LIST", "", "[broker, controller]", "read-only", False, ("process.roles",)),
        "remote.log.manager.copier.thread.pool.size": ("INT", "-1", "The default value of -1 means that this will be set to the configured value of remote.log.manager.thread.pool.size, if available; otherwise, it defaults to 10.", "read-only", False, ("remote.log.manager.copier.thread.pool.size",)),
        "remote.log.manager.expiration.thread.pool.size": ("INT", "-1", "The default value of -1 means that this will be set to the configured value of remote.log.manager.thread.pool.size, if available; otherwise, it defaults to 10.", "read-only", False, ("remote.log.manager.expiration.thread.pool.size",)),
        "remote.log.manager.thread.pool.size": ("INT", "10", "[1,...]", "read-only", False, ("remote.log.manager.thread.pool.size",)),
        "remote.log.reader.threads": ("INT", "10", "[1,...]", "read-only", False, ("remote.log.reader.threads",)),
        "reserved.broker.max.id": ("INT", "1000", "[0,...]", "read-only", False, ("reserved.broker.max.id",)),
        "sasl.enabled.mechanisms": ("LIST", "GSSAPI", None, "per-broker", False, ("sasl.enabled.mechanisms",)),
        "sasl.kerberos.principal.to.local.rules": ("LIST", "DEFAULT", None, "per-broker", False, ("sasl.kerberos.principal.to.local.rules",)),
        "sasl.oauthbearer.expected.audience": ("LIST", None, None, "read-only", False, ("sasl.oauthbearer.expected.audience",)),
        "ssl.cipher.suites": ("LIST", "", None, "per-broker", False, ("ssl.cipher.suites",)),
        "ssl.enabled.protocols": ("LIST", "TLSv1.2,TLSv1.3", None, "per-broker", False, ("ssl.enabled.protocols",)),
        "zookeeper.clientCnxnSocket": ("STRING", None, None, "read-only", False, ("zookeeper.clientCnxnSocket",)),
        "zookeeper.connect": ("STRING", None, None, "read-only", False, ("zookeeper.connect",)),
        "zookeeper.connection.timeout.ms": ("INT", None, None, "read-only", False, ("zookeeper.connection.timeout.ms",)),
        "zookeeper.max.in.flight.requests": ("INT", "10", "[1,...]", "read-only", False, ("zookeeper.max.in.flight.requests",)),
        "zookeeper.metadata.migration.enable": ("BOOLEAN", "false", None, "read-only", False, ("zookeeper.metadata.migration.enable",)),
        "zookeeper.metadata.migration.min.batch.size": ("INT", "200", "[1,...]", "read-only", True, ("zookeeper.metadata.migration.min.batch.size",)),
        "zookeeper.session.timeout.ms": ("INT", "18000", None, "read-only", False, ("zookeeper.session.timeout.ms",)),
        "zookeeper.set.acl": ("BOOLEAN", "false", None, "read-only", False, ("zookeeper.set.acl",)),
        "zookeeper.ssl.cipher.suites": ("LIST", None, None, "read-only", False, ("zookeeper.ssl.cipher.suites",)),
        "zookeeper.ssl.client.enable": ("BOOLEAN", "false", None, "read-only", False, ("zookeeper.ssl.client.enable",)),
        "zookeeper.ssl.crl.enable": ("BOOLEAN", "false", None, "read-only", False, ("zookeeper.ssl.crl.enable",)),
        "zookeeper.ssl.enabled.protocols": ("LIST", None, None, "read-only", False, ("zookeeper.ssl.enabled.protocols",)),
        "zookeeper.ssl.endpoint.identification.algorithm": ("STRING", "HTTPS", None, "read-only", False, ("zookeeper.ssl.endpoint.identification.algorithm",)),
        "zookeeper.ssl.keystore.location": ("STRING", None, None, "read-only", False, ("zookeeper.ssl.keystore.location",)),
        "zookeeper.ssl.keystore.password": ("PASSWORD", None, None, "read-only", False, ("zookeeper.ssl.keystore.password",)),
        "zookeeper.ssl.keystore.type": ("STRING", None, None, "read-only", False, ("zookeeper.ssl.keystore.type",)),
        "zookeeper.ssl.ocsp.enable": ("BOOLEAN", "false", None, "read-only", False, ("zookeeper.ssl.ocsp.enable",)),
        "zookeeper.ssl.protocol": ("STRING", "TLSv1.2", None, "read-only", False, ("zookeeper.ssl.protocol",)),
        "zookeeper.ssl.truststore.location": ("STRING", None, None, "read-only", False, ("zookeeper.ssl.truststore.location",)),
        "zookeeper.ssl.truststore.password": ("PASSWORD", None, None, "read-only", False, ("zookeeper.ssl.truststore.password",)),
        "zookeeper.ssl.truststore.type": ("STRING", None, None, "read-only", False, ("zookeeper.ssl.truststore.type",)),
    },
)

# The keys of topics, in the same form.
TOPIC_KEYS = changed(
    later.TOPIC_KEYS,
    without=(
        "internal.segment.bytes",
    ),
    other={
        "message.downconversion.enable": ("BOOLEAN", "true", None, None, False, ("log.message.downconversion.enable",)),
        "message.format.version": ("STRING", "3.0-IV1", "[0.8.0, 0.8.1, 0.8.2, 0.9.0, 0.10.0-IV0, 0.10.0-IV1, 0.10.1-IV0, 0.10.1-IV1, 0.10.1-IV2, 0.10.2-IV0, 0.11.0-IV0, 0.11.0-IV1, 0.11.0-IV2, 1.0-IV0, 1.1-IV0, 2.0-IV0, 2.0-IV1, 2.1-IV0, 2.1-IV1, 2.1-IV2, 2.2-IV0, 2.2-IV1, 2.3-IV0, 2.3-IV1, 2.4-IV0, 2.4-IV1, 2.5-IV0, 2.6-IV0, 2.7-IV0, 2.7-IV1, 2.7-IV2, 2.8-IV0, 2.8-IV1, 3.0-IV0, 3.0-IV1, 3.1-IV0, 3.2-IV0, 3.3-IV0, 3.3-IV1, 3.3-IV2, 3.3-IV3, 3.4-IV0, 3.5-IV0, 3.5-IV1, 3.5-IV2, 3.6-IV0, 3.6-IV1, 3.6-IV2, 3.7-IV0, 3.7-IV1, 3.7-IV2, 3.7-IV3, 3.7-IV4, 3.8-IV0, 3.9-IV0, 4.0-IV0, 4.0-IV1]", None, False, ("log.message.format.version",)),
        "message.timestamp.after.max.ms": ("LONG", "9223372036854775807", "[0,...]", None, False, ("log.message.timestamp.after.max.ms",)),
        "message.timestamp.difference.max.ms": ("LONG", "9223372036854775807", "[0,...]", None, False, ("log.message.timestamp.difference.max.ms",)),
        "segment.bytes": ("INT", "1073741824", "[14,...]", None, False, ("log.segment.bytes",)),
    },
)

# The keys of groups.
GROUP_KEYS = changed(
    later.GROUP_KEYS,
    without=(
        "consumer.assignment.interval.ms", "consumer.heartbeat.interval.ms", "consumer.session.timeout.ms",
        "share.assignment.interval.ms", "share.auto.offset.reset", "share.delivery.count.limit",
        "share.heartbeat.interval.ms", "share.isolation.level", "share.partition.max.record.locks",
        "share.record.lock.duration.ms", "share.renew.acknowledge.enable", "share.session.timeout.ms",
        "streams.assignment.interval.ms", "streams.heartbeat.interval.ms", "streams.initial.rebalance.delay.ms",
        "streams.num.standby.replicas", "streams.session.timeout.ms",
    ),
    other={},
)

# The keys of client metrics subscriptions.
CLIENT_METRICS_KEYS = changed(
    later.CLIENT_METRICS_KEYS,
    without=(),
    other={
        "match": ("LIST", "", None, None, False, ()),
        "metrics": ("LIST", "", None, None, False, ()),
    },
)
