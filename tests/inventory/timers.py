"""What a broker expires, closes or forgets: each key of a broker, topic or group that is a time."""

from fnmatch import fnmatchcase
from functools import partial

from kbroker.config.broker_values import BROKER_KEYS
from kbroker.config.topic import GROUP_KEYS, TOPIC_KEYS

from . import covered, ruled_out

UNITS = (".ms", ".seconds", ".minutes", ".hours")


def table():
    return [key for key in {**BROKER_KEYS, **TOPIC_KEYS, **GROUP_KEYS} if key.endswith(UNITS)]


def among(names, patterns):
    """Return the names that match patterns, which are separated by spaces. Each must match one."""
    found = [[name for name in names if fnmatchcase(name, each)] for each in patterns.split()]
    assert all(found), patterns
    return [key for each in found for key in each]


keys = partial(among, table())
ENTRIES = [
    covered(keys("connections.max.idle.ms"), "idle-connections"),
    covered(keys("connections.max.reauth.ms"), "expired-login"),
    covered("an unused fetch session", "evicted-session"),
    covered(keys("producer.id.expiration.*"), "expired-producer"),
    covered(
        keys("transactional.id.expiration.ms transaction.remove.expired.*"),
        "expired-transactional-id",
    ),
    covered(keys("transaction.max.timeout.ms transaction.abort.*"), "transaction-timeout"),
    covered(keys("offsets.retention.*"), "expired-offsets"),
    covered(keys("offsets.commit.timeout.ms request.timeout.ms"), "timed-out"),
    covered(keys("add.partitions.to.txn.retry.*"), "refused", "delayed"),
    covered(
        keys(
            "consumer.session.* streams.session.* group.consumer.session.* group.streams.session.*"
        ),
        "eviction",
        "freeze",
    ),
    covered("the session timeout of a classic member", "eviction", "freeze"),
    covered("the rebalance timeout of a classic member", "rebalance-timeout"),
    covered("the rebalance timeout of a KIP-848 member, which fences it", "eviction"),
    covered(
        keys(
            "retention.ms log.retention.ms log.retention.minutes log.retention.hours "
            "log.retention.check.interval.ms"
        ),
        "retention",
        "retention-while-stopped",
        "deleted-records",
    ),
    covered(keys("*compaction.lag.ms *delete.retention.ms log.cleaner.backoff.ms"), "compaction"),
    covered(keys("*message.timestamp.*.max.ms"), "timestamp-limit"),
    covered(keys("broker.*"), "silent-node", "isolated-node"),
    covered(keys("replica.lag.time.max.ms"), "too-few-replicas", "isolated-node"),
    covered(keys("leader.imbalance.check.interval.seconds"), "preferred-election"),
    covered(keys("unclean.leader.election.interval.ms"), "unclean-election"),
    covered(keys("log.dir.failure.timeout.ms"), "full-disk", "node-gone"),
    covered(keys("quota.window.size.seconds"), "request-quota"),
    covered(keys("controller.quota.window.size.seconds"), "mutation-quota"),
    covered(keys("share.record.* group.share.record.*"), "expired-locks"),
    covered(keys("share.session.* group.share.session.*"), "eviction", "freeze"),
    # The leader retries the write, so an acknowledgement is slow, and may fail in the end.
    covered(keys("share.coordinator.write.*"), "delayed", "server-error"),
    # Until a partition has its state, a member waits for it as it does for a new one.
    covered(keys("group.share.initialize.*"), "more-partitions", "cold"),
    ruled_out(
        keys(
            "group.m??.session.timeout.ms group.consumer.m??.* group.share.m??.* "
            "group.streams.m??.*"
        ),
        "They only bound what a group may choose, and nothing expires by them.",
    ),
    ruled_out(
        keys(
            "consumer.assignment.* consumer.heartbeat.* group.consumer.assignment.* "
            "group.consumer.heartbeat.* group.consumer.regex.* group.initial.* "
            "streams.assignment.* streams.heartbeat.* streams.initial.* streams.task.* "
            "group.streams.assignment.* group.streams.heartbeat.* group.streams.initial.* "
            "group.streams.task.* *.append.linger.ms share.assignment.* share.heartbeat.* "
            "group.share.assignment.* group.share.heartbeat.*"
        ),
        "They only set the pace of what happens in every run, and nothing expires by them.",
    ),
    ruled_out(
        keys(
            "segment.*ms log.roll.* *flush.* *.delete.delay.ms log.initial.task.delay.ms "
            "replica.high.watermark.* share.coordinator.cold.* share.coordinator.state.*"
        ),
        "They decide when files are written or removed, which changes no response.",
    ),
    ruled_out(
        keys(
            "controller.quorum.election.* controller.quorum.fetch.* controller.quorum.re* "
            "controller.socket.* controller.performance.* metadata.* replica.fetch.* "
            "replica.socket.* *replication.quota.* socket.connection.setup.* "
            "initial.broker.registration.* server.max.startup.* sasl.login.* "
            "sasl.oauthbearer.assertion.* sasl.oauthbearer.jwks.* metrics.*"
        ),
        "They time a node's own work and its calls to other servers, which no client sees.",
    ),
    ruled_out(
        keys("connection.failed.authentication.delay.ms"),
        "It only delays the refusal of a login that has failed already.",
    ),
    covered(
        keys("delegation.token.* sasl.oauthbearer.clock.skew.seconds"),
        *("expired-login", "refused-renewal", "refused-login"),
    ),
    # kbroker has no tiered storage (KIP-405). A fetch from it is slow, and comes back without the
    # records of that partition if its time or its quota runs out (DelayedRemoteFetch).
    covered(
        keys(
            "remote.fetch.max.wait.ms remote.log.index.* remote.log.manager.fetch.* "
            "*local.retention.ms"
        ),
        *("delayed", "short"),
    ),
    # DelayedRemoteListOffsets gives REQUEST_TIMED_OUT, which a client retries in the same way.
    covered("remote.list.offsets.request.timeout.ms", "no-end-offset"),
    ruled_out(
        keys("remote.log.manager.copy.* remote.log.manager.task.* *remote.copy.lag.ms"),
        "They time a node's copies to tiered storage, which change no response.",
    ),
]
