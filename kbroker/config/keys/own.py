"""Keys that are kbroker's own: Kafka has none of them, and DescribeConfigs shows them if set."""

from kbroker.common.releases.release import CHOICES, DEFAULT, UnknownRelease, find_release
from kbroker.config.definition.key import (
    BOOLEAN,
    INT,
    LIST,
    LONG,
    PASSWORD,
    STRING,
    Key,
    Keyed,
    Strings,
)
from kbroker.config.definition.validators import at_least, constraint
from kbroker.config.definition.values import Value, shown_in_error
from kbroker.config.errors import invalid_value


@constraint(CHOICES)
def _known_release(name: str, value: Value) -> None:
    try:
        find_release(str(value))
    except UnknownRelease as error:
        raise invalid_value(name, shown_in_error(value), str(error)) from None


@constraint("rules, topic=TOPIC or group=GROUP")
def _allowances(name: str, value: Value) -> None:
    if value and isinstance(value, tuple):
        from kbroker.config.parsers.allowances import parse_allowance

        for each in value:
            try:
                parse_allowance(each)
            except ValueError as error:
                raise invalid_value(name, shown_in_error(each), str(error)) from None


@constraint("[0,...]")
def _seed(name: str, value: Value) -> None:
    if isinstance(value, int) and value < 0:
        raise invalid_value(name, shown_in_error(value), "Value must be at least 0")


class OwnKeys(Keyed):
    """Keys that only kbroker has."""

    kbroker_release = Key(
        "kbroker.release",
        STRING,
        DEFAULT.name,
        _known_release,
        doc="The release of Apache Kafka that the broker answers as.",
    )
    kbroker_log_sync = Key(
        "kbroker.log.sync",
        BOOLEAN,
        True,
        doc="Whether every in-sync replica syncs an acks=all write, an offset commit or a "
        "transaction to disk before it is acknowledged. A topic with a flush.messages follows that "
        "instead. --no-sync sets it to false, which is the default for temporary data.",
    )
    kbroker_strict = Key(
        "kbroker.strict",
        BOOLEAN,
        False,
        doc="Whether the conveniences are off that can hide a client's bugs: an automatically "
        "created topic is unknown at first, coordinators load first, "
        "a transaction is still ending when the next begins, "
        "and the registry refuses the requests that Confluent's refuses. If it is not set, "
        "kbroker.chaos implies all but the last.",
    )
    kbroker_check = Key(
        "kbroker.check",
        BOOLEAN,
        False,
        doc="Whether the requests of clients are checked for mistakes that lose, duplicate or "
        "reorder records. For tests only.",
    )
    kbroker_check_allow = Key[Strings](
        "kbroker.check.allow",
        LIST,
        (),
        _allowances,
        doc="The findings that kbroker.check accepts, each as RULE, topic=TOPIC, group=GROUP, or "
        "several of these joined by colons.",
    )
    kbroker_chaos = Key[int | None](
        "kbroker.chaos",
        LONG,
        None,
        _seed,
        doc="The seed from which the broker provokes what Apache Kafka does only rarely, such as "
        "lost responses and extra rebalances. For tests only.",
    )
    kbroker_drill = Key[str | None](
        "kbroker.drill",
        STRING,
        None,
        doc="Set by `kbroker drill`: the drill whose fault the broker makes. It implies the "
        "checker.",
    )
    kbroker_drill_dir = Key[str | None](
        "kbroker.drill.dir",
        STRING,
        None,
        doc="Set by `kbroker drill`: the directory in which the broker reports on the drill.",
    )
    kbroker_streams_missing_topics_interval_ms = Key(
        "kbroker.streams.missing.topics.interval.ms",
        INT,
        0,
        at_least(0),
        doc="The shortest heartbeat interval of a streams group while a source topic is missing, "
        "up to half of its session timeout. Kafka Streams gives up after two intervals.",
    )
    kbroker_control_file = Key[str | None](
        "kbroker.control.file",
        STRING,
        None,
        doc="Set by `kbroker cluster start --control` for its nodes: the file that says where the "
        "test operations come from. It has no effect once that command has ended.",
    )
    kbroker_topics_alter = Key(
        "kbroker.topics.alter",
        BOOLEAN,
        False,
        doc="Whether a start changes a stored topic that would delete records which the configs in "
        "`--topic` or in the seed keep. Otherwise such a start is refused.",
    )
    kbroker_topics_reseed = Key[Strings](
        "kbroker.topics.reseed",
        LIST,
        (),
        doc="The topics that a start deletes, with all their records, and seeds again if they no "
        "longer agree with the seed. For other topics, such a start is refused.",
    )
    kbroker_pid_file = Key[str | None](
        "kbroker.pid.file",
        STRING,
        None,
        doc="The file that has the id of the broker's process for as long as the broker runs.",
    )
    kbroker_ipv6_loopback_listeners = Key[Strings](
        "kbroker.ipv6.loopback.listeners",
        LIST,
        (),
        doc="The names of listeners on 127.0.0.1 that also listen on ::1, if the machine has it. "
        "Commands and fixtures set it for a listener whose host you leave to them.",
    )
    kbroker_local_node_ids = Key[Strings](
        "kbroker.local.node.ids",
        LIST,
        (),
        doc="Set for the nodes of a local cluster: those that listen on the same interfaces as "
        "this one, so that a client reaches them at the host that it dialled.",
    )
    kbroker_max_decompressed_batch_bytes = Key(
        "kbroker.max.decompressed.batch.bytes",
        INT,
        100 * 1024 * 1024,
        at_least(1),
        doc="The largest size to which the broker decompresses a record batch in memory: to "
        "recompress, convert or compact it, or to search it by timestamp. A Produce of a larger "
        "batch fails with MESSAGE_TOO_LARGE if the topic is compacted or has another codec, or if "
        "the batch has an old format or a snappy block of that size. Use the same value on all "
        "brokers.",
    )
    kbroker_broker_suspect_ms = Key(
        "kbroker.broker.suspect.ms",
        INT,
        200,
        at_least(0),
        doc="How long the controller waits for a broker that has lost all its connections before "
        "it gives the broker's partitions to others. It does not wait if nobody listens at the "
        "broker's addresses any more. broker.session.timeout.ms applies to a broker that is "
        "silent, or whose addresses still accept connections.",
    )
    kbroker_authorizer_wait_for_acls = Key[bool](
        "kbroker.authorizer.wait.for.acls",
        BOOLEAN,
        True,
        doc="Whether only super users pass while a node loads its ACLs. If false, and with "
        "allow.everyone.if.no.acl.found, the ACLs loaded so far apply. False by default for "
        "ZooKeeper setups whose nodes may not be super users.",
    )
    kbroker_jaas_file = Key[str | None](
        "kbroker.jaas.file",
        STRING,
        None,
        doc="The JAAS file for listeners without sasl.jaas.config. "
        "-Djava.security.auth.login.config in KAFKA_OPTS sets it too.",
    )
    kbroker_oauthbearer_allowed_urls = Key[Strings](
        "kbroker.oauthbearer.allowed.urls",
        LIST,
        (),
        doc="The JWKS and token URLs that may be read; with 3.9, all if it is empty. "
        "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls in KAFKA_OPTS sets it too.",
    )
    kbroker_ssl_fallback_enable = Key[bool](
        "kbroker.ssl.fallback.enable",
        BOOLEAN,
        False,
        doc="Whether a listener whose dynamic stores cannot be used starts with those of the "
        "properties file, so that they can be set again. A CA that was removed dynamically is "
        "then trusted again.",
    )
    kbroker_scram_users = Key[str | None](
        "kbroker.scram.users",
        PASSWORD,
        None,
        doc="SCRAM credentials that the broker sets at each start, written as for "
        "`kbroker format --add-scram` and separated by commas.",
    )
