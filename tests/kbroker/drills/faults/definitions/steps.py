"""The steps of the faults of processes and of the cluster. scripts.py explains their words."""

RESTART = "SIGTERM 1; run 1"
FENCED = "INVALID_PRODUCER_EPOCH,INVALID_TXN_STATE,TRANSACTION_ABORTABLE"
ALL_RESTART = "; ".join(f"stop node={n}; start node={n}; wait.isr" for n in (1, 2, 3))
HOLD_FETCHES = "faults.add api=Fetch hold=True"
MOVED = "count=1 error=NOT_LEADER_OR_FOLLOWER"


def leading(node):
    return (
        f"move_leader to={node} topic=in; move_leader to={node} topic=out; "
        f"move_coordinator group=g to={node}; input; met Fetch Produce node={node}"
    )


def rolling(release, mixed):
    first, *others = (
        f"change_release node={n} release={release}; input; paused" for n in (1, 2, 3)
    )
    return "; ".join([first, mixed, *others])


def switching(feature, level, refusal=""):
    return (
        f"features.set {feature}=0; {refusal}input; paused; {ALL_RESTART}; input; paused; "
        f"features.set {feature}={level}; input; paused; {ALL_RESTART}; input; paused; input"
    )


def revoking(what, right, error):
    def acl(operation, **more):
        arguments = {**dict([what.split("=")]), "principal": "*", **more}
        return " ".join([operation, *(f"{key}={e}" for key, e in sorted(arguments.items()))])

    return (
        f"{acl('acls.add', operations='all')}; {acl('acls.add', operations=right, deny=True)}; "
        f"release; input; 8s; {acl('acls.remove')}; met errors={error}_AUTHORIZATION_FAILED"
    )


def rewriting(key, value, usual):
    change, undo = (
        f"configs.set {key}={each} topic=in; configs.set {key}={each} topic=out"
        for each in (value, usual)
    )
    return f"{change}; input; met Fetch Produce; settled; {undo}"


def occupying(how, errors):
    return (
        f"occupy_group {how}; release; input; met errors={errors}; until 8s; "
        "evict group=g member=occupant; settled"
    )


def locking_out(operation, api):
    return (
        f"{operation}; faults.add api={api} disconnect=before; release; input; hit rule=1; input; "
        "8s; faults.remove rule=2; faults.remove rule=1"
    )


PROCESSES = {
    "write+sigterm": "SIGTERM 1; release; input; run 1",
    "write+sigkill": "SIGKILL 1; release; input; run 1",
    "write+freeze:lasts=8s": "SIGSTOP 1; run 2; input; until 8s; SIGCONT 1; release; SIGTERM 2",
    "write+standstill:lasts=8s": "SIGSTOP 1; release; input; until 8s; SIGCONT 1; settled",
    "write+eviction": "evict group=g; input; release; input; settled",
    "first.commit+eviction": "evict group=g; input; hold join; release; input; settled",
    "write+second-instance": "run 2; hold heartbeat; release; settled; input; SIGTERM 2",
    "write+second-instance:lasts=8s": "run 2; hold heartbeat; release; settled; input; 8s; input; "
    "SIGTERM 2",
    "end+fencing": "fence t; release",
    "idle+idle-close": "close links",
}
CLUSTER = {
    "write+rejection:lasts=8s": "release; input; 8s",
    "write+blackout:lasts=28s": "kill node=1; kill node=2; kill node=3; release; 28s; "
    "start node=1; start node=2; start node=3",
    "idle+rolling-restart": "; ".join(
        f"input; stop node={n}; input; paused; start node={n}; wait.isr" for n in (1, 2, 3)
    ),
    "write+move": "move_leader topic=out; input; release",
    "commit+move": "move_coordinator group=g; input; release",
    "end+move": "move_coordinator transactional_id=t; input; release",
    "write+node-crash:lasts=8s": "kill node=2; release; input; until 8s; start node=2; wait.isr",
    "create-topics+mutation-quota:lasts=8s": "quotas.exhaust client_id=app seconds=8; release; "
    "until 8s; quotas.remove client_id=app; met errors=THROTTLING_QUOTA_EXCEEDED limit_s=1",
}
TIMERS = {
    "idle+idle-connections": "expire.connections; input",
    "idle+expired-login:lasts=12s": "13s; input; met Fetch Produce",
    "idle+expired-producer": "expire.producers topic=out; input; met Produce",
    "end+transaction-timeout": f"expire.transactions; release; met errors=PRODUCER_FENCED,{FENCED}",
    "idle+expired-transactional-id": "consumed; expire.transactional_ids; input; "
    f"met errors=INVALID_PRODUCER_ID_MAPPING,PRODUCER_FENCED,{FENCED}",
    "idle+retention:deleted=7": f"consumed; {HOLD_FETCHES}; produce partition=0 records=gap=7 "
    "topic=in; expire.records topic=in; input; faults.remove rule=1; "
    "met errors=OFFSET_OUT_OF_RANGE",
    "idle+retention-while-stopped:deleted=7": "consumed; SIGTERM 1; produce partition=0 "
    "records=gap=7 topic=in; expire.records topic=in; input; run 1; met Fetch ListOffsets",
    "idle+compaction": f"consumed; {HOLD_FETCHES}; configs.set cleanup.policy=compact "
    "min.compaction.lag.ms=0 topic=in; produce partition=0 records="
    + ",".join(["key=b'k' value=b'superseded'"] * 3)
    + " topic=in; input; compact topic=in; configs.set cleanup.policy=delete topic=in; "
    "configs.remove keys=min.compaction.lag.ms topic=in; faults.remove rule=1; met Fetch",
    "idle+expired-offsets": "consumed; SIGTERM 1; expire.offsets; input; run 1; met OffsetFetch",
    "idle+rebalance-timeout": "hold heartbeat; run 2; hold join; input; expire.rebalance group=g; "
    "met errors=UNKNOWN_MEMBER_ID; settled; input; SIGTERM 2",
    "commit+expired-locks": "expire.locks group=g; release; input; settled",
}
NODES = {
    "write+node-gone": "spare 2; kill node=2; release",
    "write+silent-node": "spare 2; pause node=2; release",
    "write+isolated-node:lasts=28s": "spare 2; faults.isolate node=2; release; input; until 28s; "
    "faults.remove rule=1; wait.isr",
    "idle+first-node-silent": "spare 1; SIGTERM 1; pause node=1; input; run 1",
    "idle+first-node-gone": "spare 1; kill node=1; input; paused; SIGTERM 1; input; run 1",
    "idle+new-address": f"spare 3; change_address node=3; {leading(3)}",
    "idle+new-node": "spare 3; SIGTERM 1; stop node=3; run 1; input; settled; "
    f"change_address node=3; {leading(3)}",
    "write+reassignment": "reassign partition=0 replicas=1,3 topic=out; release; input; "
    "met Fetch Produce has_failed=True; reassign partition=0 replicas=1 topic=out",
    "write+preferred-election": "first; elect_leaders; stop node=3; start node=3; wait.isr; "
    "settled; reach; elect_leaders; release; input; met node=3",
    # Node 1 misses some input, and cannot fetch it before node 2 is gone.
    "idle+unclean-election": "spare 2; reassign partition=0 replicas=2,1 topic=in; "
    "configs.set min.insync.replicas=1 topic=in; stop node=1; input; consumed; "
    "faults.add api=Fetch error=KAFKA_STORAGE_ERROR internal=True topic=in; start node=1; "
    "stop node=2; faults.remove rule=1; elect_leaders unclean=True; follow in; input; "
    "start node=2; met Fetch OffsetForLeaderEpoch node=1",
    "write+too-few-replicas:lasts=8s": "spare 2; configs.set min.insync.replicas=3 topic=out; "
    "stop node=1; release; input; 8s; start node=1; wait.isr; "
    "configs.set min.insync.replicas=2 topic=out; "
    "met errors=NOT_ENOUGH_REPLICAS,NOT_ENOUGH_REPLICAS_AFTER_APPEND",
    "write+full-disk:lasts=8s": "faults.fill_disk; release; 8s; faults.remove rule=1; "
    "met has_failed=True",
    "idle+swapped-addresses": f"spare 3; swap_addresses node=3 other=2; {leading(3)}",
    "idle+mirror-failover": "consumed; fail_over; follow in; follow out; input",
}
TOPICS = {
    "idle+more-partitions:lasts=315s": "settled; add_partitions topic=in; input; "
    f"faults.add api=Fetch {MOVED}; met Fetch limit_s=315 where=in,1; faults.remove rule=1",
    "idle+matching-topic": "settled; create_topics topics=in-drill:1; input to in-drill; "
    "met Fetch limit_s=30 where=in-drill,0",
    "idle+more-output-partitions": "add_partitions topic=out; "
    f"faults.add after=True api=Produce {MOVED}; input; met Metadata; faults.remove rule=1",
    "idle+recreated-output": "consumed; recreate_topic topic=out; follow out; input; met Produce",
    "idle+recreated-input": "consumed; recreate_topic topic=in; follow in; met Fetch; 3s",
    "idle+deleted-records": "consumed; delete_records topic=in; delete_records topic=out; input; "
    "met Fetch Produce",
    "write+size-limit:lasts=8s": "configs.set max.message.bytes=78 topic=out; release; input; 8s; "
    "configs.set max.message.bytes=1000 topic=out; met errors=MESSAGE_TOO_LARGE",
    "write+timestamp-limit:lasts=8s": "configs.set message.timestamp.before.max.ms=0 "
    "message.timestamp.after.max.ms=0 topic=out; release; input; 8s; configs.set topic=out; "
    "configs.remove keys=message.timestamp.before.max.ms,message.timestamp.after.max.ms topic=out; "
    "met errors=INVALID_TIMESTAMP",
    "idle+recompression": rewriting("compression.type", "gzip", "producer"),
    "idle+append-time": rewriting("message.timestamp.type", "LogAppendTime", "CreateTime"),
}
TENANTS = {
    "idle+request-quota:lasts=8s": "quotas.set client_id=<default> request_percentage=1e-06; "
    "input; met Fetch Produce; until 8s; quotas.remove client_id=<default>",
    "fetch+revoked-read:lasts=8s": revoking("topic=in", "read", "TOPIC"),
    "write+revoked-write:lasts=8s": revoking("topic=out", "write", "TOPIC"),
    "commit+revoked-group:lasts=8s": revoking("group=g", "read", "GROUP"),
    "end+revoked-transactional-id:lasts=8s": revoking(
        "transactional_id=t", "write", "TRANSACTIONAL_ID"
    ),
    "idle+rewound-offsets": "consumed; redeliver group=g records=2; input; met OffsetFetch; "
    "settled",
    "idle+deleted-group": "consumed; delete_group group=g; input; met OffsetFetch; settled",
}
UPGRADE = f"{rolling('4.4', '8s')}; features.upgrade; input; paused; {ALL_RESTART}; input"
UPGRADES = {
    "idle+upgrade:lasts=8s": UPGRADE,
    "idle+minor-upgrade:lasts=8s": UPGRADE,
    "idle+rollback:lasts=8s": "SIGTERM 1; change_release release=4.4; run 1; input; paused; "
    + rolling("3.9", "8s")
    + "; input",
    "idle+transaction-version": switching("transaction.version", 2),
    "idle+group-version": switching("group.version", 1, "met errors=UNSUPPORTED_VERSION; "),
}
LOGINS = {
    "write+refused-login:lasts=8s": locking_out("faults.refuse_logins", "Produce"),
    "fetch+untrusted-certificate:lasts=8s": locking_out("faults.untrusted_certificate", "Fetch"),
    "idle+refused-renewal:lasts=8s": "faults.refuse_logins; 3s; input; hit rule=1; input; 8s; "
    "faults.remove rule=1",
}
OF_TAKEN_IDS = occupying("group=g instance_id=i", "FENCED_INSTANCE_ID,UNRELEASED_INSTANCE_ID")
HEARTBEATS = "met Heartbeat ConsumerGroupHeartbeat StreamsGroupHeartbeat ShareGroupHeartbeat"
OF_STANDBYS = {
    "streams.num.warmup.replicas": 1,
    "streams.acceptable.recovery.lag": 0,
    "streams.task.offset.interval.ms": 15000,
    "streams.rack.aware.assignment.tags": "zone",
}
MEMBERS = {
    "commit+fenced-instance:lasts=8s": OF_TAKEN_IDS,
    "start.heartbeat+unreleased-instance:lasts=8s": OF_TAKEN_IDS,
    "start.join+other-assignor:lasts=8s": occupying(
        "assignor=kbroker-drill group=g", "INCONSISTENT_GROUP_PROTOCOL"
    ),
    "idle+heartbeat-interval:lasts=15s": "configs.set consumer.heartbeat.interval.ms=15000 "
    f"group=g; {HEARTBEATS}; input; configs.set group=g; "
    f"configs.remove group=g keys=consumer.heartbeat.interval.ms; {HEARTBEATS} limit_s=30",
    "idle+standby-tasks": "configs.set streams.num.standby.replicas=1 group=g; configs.set "
    + " ".join(f"{key}={value}" for key, value in OF_STANDBYS.items())
    + " group=g; run 2; settled; input; met StreamsGroupHeartbeat; configs.set group=g; "
    f"configs.remove group=g keys={','.join(OF_STANDBYS)}; configs.set group=g; "
    "configs.remove group=g keys=streams.num.standby.replicas; met StreamsGroupHeartbeat; "
    "settled; input; SIGTERM 2",
}
POSITIONS = {
    # A batch with one of these records has 78 bytes.
    "idle+partial-batch:bytes=10": "faults.add api=Fetch max_bytes=96; input; paused; "
    "input; paused; faults.remove rule=1",
    "idle+mid-batch": "wait.group group=g lag=0; SIGKILL 1; input; commit of g +10; run 1",
    "idle+restart-after-gaps:offsets=7": f"input; settled; {RESTART}",
    "first.idle+late-start:offset=7": "SIGKILL 1; produce partition=0 records=gap=7 topic=in; "
    "delete_records partition=0 topic=in; run 1",
    "idle+open-transaction:lasts=8s": "input; until 8s",
}
STEPS = PROCESSES | CLUSTER | TIMERS | NODES | TOPICS | TENANTS | UPGRADES | LOGINS | MEMBERS
STEPS |= POSITIONS
