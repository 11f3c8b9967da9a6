"""What an operator changes: by each API, each dynamic key, and Kafka's operations guide."""

from functools import partial

from kbroker.broker.apis import APIS
from kbroker.config.broker_values import BROKER_KEYS
from kbroker.config.key import READ_ONLY
from kbroker.config.topic import GROUP_KEYS, TOPIC_KEYS

from . import covered, missing, ruled_out
from .timers import UNITS, among


def table():
    dynamic = [name for name, key in BROKER_KEYS.items() if key.scope is not READ_ONLY]
    configs = dict.fromkeys([*dynamic, *TOPIC_KEYS, *GROUP_KEYS])
    return [*(each.name for each in APIS), *(key for key in configs if not key.endswith(UNITS))]


keys = partial(among, table())


BY_API = [
    covered(keys("CreateTopics DeleteTopics"), "recreated-input", "recreated-output"),
    covered("a new topic matches a pattern that the brokers resolve", "matching-topic"),
    missing(
        "a new topic matches a pattern that the client resolves",
        "A client that matches a pattern itself, as in a classic group, meets no new topic.",
    ),
    covered("CreatePartitions", "more-partitions", "more-output-partitions"),
    covered("DeleteRecords", "deleted-records", "retention"),
    covered("AlterPartitionReassignments", "reassignment"),
    covered("ElectLeaders", "preferred-election", "unclean-election", "move"),
    covered("UnregisterBroker", "node-gone"),
    covered(keys("AlterConfigs IncrementalAlterConfigs"), "size-limit", "recompression"),
    covered("AlterClientQuotas", "request-quota"),
    covered(
        keys("CreateAcls DeleteAcls"),
        *("revoked-read", "revoked-write", "revoked-group", "revoked-transactional-id"),
    ),
    covered(keys("OffsetCommit AlterShareGroupOffsets"), "rewound-offsets"),
    covered("DeleteShareGroupOffsets", "deleted-group"),
    covered(keys("DeleteGroups OffsetDelete"), "deleted-group", "expired-offsets"),
    covered("LeaveGroup", "eviction"),
    covered("InitProducerId", "fencing"),  # which is how tools terminate a transaction
    # A tool aborts the hanging transaction of another producer.
    covered("WriteTxnMarkers", "open-transaction", "aborted-input"),
    ruled_out(
        keys("Describe* List* *GroupDescribe Metadata ApiVersions FindCoordinator OffsetFetch"),
        "They only read.",
    ),
    ruled_out(
        keys(
            "Produce Fetch OffsetForLeaderEpoch JoinGroup SyncGroup *Heartbeat Sasl* *ToTxn EndTxn "
            "TxnOffsetCommit ShareFetch ShareAcknowledge *Telemetry* StreamsGroupTopology* "
            "*ShareGroupState*"
        ),
        "Only applications and brokers send them, and no tool changes a cluster with them.",
    ),
    ruled_out(
        keys("*RaftVoter UnregisterController AlterReplicaLogDirs"),
        "They change the controllers or the disks of a node, which no response to a client names.",
    ),
    covered("UpdateFeatures", "upgrade", "transaction-version", "group-version"),
    # A credential that is replaced, removed or expired fails its next login, as a wrong one does.
    covered(keys("AlterUserScramCredentials Expire*Token"), "refused-login", "refused-renewal"),
    ruled_out(
        keys("CreateDelegationToken RenewDelegationToken"),
        "They add a credential or prolong one, which changes no login that works.",
    ),
]
BY_CONFIG = [
    covered(keys("max.message.bytes message.max.bytes max.decompressed.*"), "size-limit"),
    covered("min.insync.replicas", "too-few-replicas"),
    covered(keys("compression.*"), "recompression"),
    covered(keys("*message.timestamp.type"), "append-time"),
    covered(keys("*cleanup.policy min.cleanable.dirty.ratio log.cleaner.*"), "compaction"),
    covered(keys("retention.bytes log.retention.bytes"), "retention"),
    covered("unclean.leader.election.enable", "unclean-election"),
    covered(keys("listeners listener.security.protocol.map"), "new-address"),
    # A connection beyond a limit is closed, or is not accepted for a while.
    covered(keys("max.connection*"), "idle-connections", "blackout"),
    # SocketServer closes the connections of each thread that it removes.
    covered("num.network.threads", "reset", "lost-response"),
    covered(keys("*.replication.throttled.replicas"), "reassignment"),
    covered(keys("streams.ac* streams.num.* streams.rack.*"), "standby-tasks"),
    # Another assignor only moves tasks between members.
    covered("streams.assignor.name", "standby-tasks", "second-instance"),
    # An archived record and a forbidden renewal get the same error as a lock that has expired.
    covered(keys("share.delivery.* share.renew.*"), "expired-locks"),
    covered(keys("share.partition.*"), "short", "backlog"),  # fetches return fewer records
    covered(keys("share.auto.*"), "late-start", "deleted-group"),
    # The broker leaves out aborted records, or holds back those of an open transaction.
    covered(keys("share.isolation.*"), "gaps", "aborted-input", "open-transaction"),
    ruled_out(
        keys("errors.*"),
        "They say where a broker copies the records that a share group has given up on. No "
        "response to a member shows that.",
    ),
    ruled_out(
        keys(
            "*flush.*messages *index.interval.bytes *index.size.max.bytes segment.index.bytes "
            "*segment.bytes *preallocate cordoned.log.dirs num.io.* num.re* "
            "background.threads *.offload.enable *.cached.buffer.max.bytes config.providers "
            "metric.reporters sasl.login.* sasl.mechanism.inter.broker.protocol"
        ),
        "They change only how a node does its own work.",
    ),
    ruled_out(
        "transaction.partition.verification.enable",
        "It is on by default, and turning it off only spares producers some errors.",
    ),
    # The next handshake either succeeds as before, or fails.
    covered(keys("ssl.*"), "untrusted-certificate", "idle-connections"),
    # So does the next login. A client must treat a mechanism that is gone like a wrong password.
    covered(keys("sasl.enabled.mechanisms sasl.jaas.config"), "refused-login"),
    covered(keys("sasl.kerberos.service.name"), "refused-login"),
    # The next login gives another principal, which has other rights.
    covered(keys("principal.* sasl.kerberos.principal.*"), "revoked-read", "revoked-write"),
    ruled_out(
        keys("sasl.kerberos.kinit.cmd sasl.kerberos.min.* sasl.kerberos.ticket.*"),
        "They change only how a node renews its own ticket.",
    ),
    # kbroker has no tiered storage (KIP-405). These decide which offsets are read from it, and how
    # fast. Such a fetch is slow, has the records of few partitions, or fails (RemoteLogReader).
    covered(
        keys(
            "remote.storage.enable remote.log.index.* remote.log.manager.fetch.* "
            "remote.log.reader.threads *local.retention.bytes"
        ),
        *("delayed", "short", "server-error"),
    ),
    # The log's start moves up to that of the local segments.
    covered("remote.log.delete.on.disable", "retention"),
    ruled_out(
        keys(
            "remote.log.manager.cop* remote.log.manager.expiration.* remote.log.manager.follower.* "
            "*remote.copy.lag.bytes remote.log.copy.disable follower.fetch.last.tiered.*"
        ),
        "They change only how a node copies segments to tiered storage, or from its leader.",
    ),
]
# The sections of "Operations" in Apache Kafka's documentation that no API stands for.
BY_GUIDE = [
    covered("graceful shutdown", "rolling-restart"),
    covered("expanding your cluster", "new-node"),
    covered("decommissioning brokers", "node-gone", "first-node-gone"),
    covered("replacing a machine", "new-address", "silent-node", "first-node-silent"),
    covered("increasing the replication factor", "reassignment"),
    covered("balancing replicas across racks", "reassignment"),
    covered("disks and file systems", "full-disk"),
    covered("datacenters, and the network between them", "isolated-node", "delayed"),
    ruled_out(
        ["checking consumer position", "monitoring", "replacing a controller's disk"],
        "It changes nothing that a broker tells its clients.",
    ),
    covered("geo-replication: the failover to a mirrored cluster", "mirror-failover"),
    covered("upgrading the brokers", "upgrade", "minor-upgrade", "rollback"),
]
ENTRIES = [*BY_API, *BY_CONFIG, *BY_GUIDE]
