"""What a scenario, a step or a test declares about itself, so that its differences are fair.

A scenario has marks from `@scenario(marks=...)` or its module's MARKS, a step from `peer.mark`,
and a test from `@pytest.mark.marked`. Reports print the texts, and nothing else reads them.
"""

from enum import Enum


class Mark(Enum):
    """The base of all marks."""


class Unsent(Mark):
    """What no stock client puts into a request. `impact.toml` has what a request itself shows."""

    TWICE = "an entry named twice"
    EXTREME = "extreme values"
    FRAME = "a malformed frame"
    BATCH = "a malformed batch"
    NO_HANDSHAKE = "a SASL token without a handshake"
    NO_TRANSACTION = "a producer id or epoch, and no transactional id"
    OTHERS_PRODUCER = "the producer id of another transactional id"
    LATER_EPOCH = "an epoch that the broker never gave out"
    CURSOR = "a cursor that the broker never gave out"
    NOTHING = ""  # for a valid request in a scenario of odd ones


class Harmless(Mark):
    """Why a difference is at most a detail. In a test, this covers only values that differ."""

    EMPTY_TRANSACTION = "That cannot happen in this step, whose transaction is empty."
    OTHER_VERSIONS = "Clients use another version, or do without the API."
    OTHER_ENTRIES = "Clients look up the entry of ApiVersions, and ignore others."
    EARLY_FETCH = "A fetch that returns early only makes the consumer ask again."
    AMOUNT = "The protocol leaves open how much a fetch returns within its limits."
    CREATED_AT_ONCE = "The protocol allows both: a new topic at once, or an error and a retry."


class Timed(Mark):
    """Marks a test that has waited in vain, or compared seconds. Its observer sets this."""

    FAILURE = "a pause of the broker can cause it"


class Invariant(Mark):
    """What the workload holds a broker to, from the gravest. Its failures have one as a mark."""

    ONCE = "each acknowledged record is read once and in order"
    UNCHANGED = "records are read as they were written"
    ISOLATED = "no open or aborted transaction is visible"
    COMMITS = "a committed offset can be read back"
    OFFSETS = "watermarks and listed offsets agree with the log"
    ONE_OWNER = "a partition has one owner, as assigned"
    ADVANCES = "every partition advances"
    MEMBERS = "no live member is expelled"
    CONNECTIONS = "no connection is closed"
    RESPONSES = "each request gets a well-formed response"
    ACCEPTED = "no valid request is refused"


class Newer(Mark):
    """A rule that Kafka added without a version of its own. See `command/predating.py`."""

    VERIFICATION = "the verification of transactional writes (KIP-890)"
    CAPPED_MIN_ISR = "capping min.insync.replicas at the replication factor (KIP-966)"
    SPECIAL_TIMESTAMPS = "the refusal of unknown special timestamps"
    CLIENT_METRICS = "the configs of client metrics (KIP-714)"
    ENDPOINT_TYPES = "endpoint types (KIP-919), which kafka-python expects"


class Needs(Mark):
    """What a check does not start without, since it would do harm or wait in vain."""

    DISPOSABLE = "needs --disposable"
    NEW_COORDINATOR = "the old group coordinator cannot delete its groups"
    ONE_BROKER = "assumes a cluster of one broker"
    AUTO_CREATION = "needs auto.create.topics.enable=true"
    DELETION = "needs delete.topic.enable=true"
    TRANSACTION_LEVEL = "needs the recorded level of transaction.version"


class Sees(Mark):
    """What shows in a check's results. `command/assumptions.py` says when each is an excuse."""

    OTHER_BROKERS = "whether the cluster has more than one broker"
    NODE_ID = "the broker's node id"
    LOGIN = "whether the connection has logged in"
    OPERATIONS = "the operations that ACLs allow the run's user"
    FEATURES = "the features that the broker supports, and their levels"
    SHARE_TOPIC = "whether a share group has been used, which creates __share_group_state"
    CONSUMER_GROUPS = "whether the consumer group protocol (KIP-848) is enabled"


class Access(Mark):
    """How `kbroker compat` treats a scenario, a step or a test of logins and ACLs."""

    LEFT_OUT = "needs the recorded broker's settings, listeners or release"
    NO_USERS = "needs no user but the run's own"
    SHARED = "it sets ACLs on the cluster or on all topics"
    REFUSALS = "other scenarios compare all but its refusals"
    AUTO_CREATING = "needs the right to create topics, if the broker creates them"
    KEEPS_OUT = "if this test's assertion fails, a client without a valid login is served"
    NO_LOGIN = "its requests come before the login, and any way to refuse them will do"


class Rule(Mark):
    """The rule that a step breaks, where Kafka's error code stands for many. Each is a cause."""

    ASSIGNMENT = "an assignment beside a count of partitions or replicas"
    BROKER_CONFIG = "a broker's configs"
