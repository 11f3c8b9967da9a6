"""Keeps the suite's raw requests away from whatever is not its own, on someone else's broker.

`RawClient` shows every outgoing byte to `Guard.check`, and every response to `Guard.screen`. A
request passes only if it is well formed, its API is listed here, and all the topics, groups and
transactional ids that it names carry the run's mark. So a new API is refused until it is listed.
`validate_only` excuses nothing, since the broker under test may ignore it.
"""

import re
from dataclasses import dataclass, field, replace
from functools import cache
from typing import TYPE_CHECKING, Any

from kbroker.common.security.acl import CLUSTER_NAME, AclResource, PatternType
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.codec import decode
from kbroker.wire.errors import ProtocolError
from kbroker.wire.frame import parse_request_header
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.schema import tagged, untagged

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.wire.message import Message, Struct

PARTITIONS_MAX = 200  # of one topic
SENT_BYTES_MAX = 4 << 20  # at a time
METADATA_TOPIC_ID = (1).to_bytes(16, "big")
TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP = 2, 4, 8, 16, 32  # types of config resources
LEGAL_TOPIC = re.compile(r"(?!\.\.?$)[a-zA-Z0-9._-]{1,249}")


def _apis(names: str) -> frozenset[int]:
    return frozenset(ApiKey[name] for name in names.split())


# These change nothing. They may also name a topic that cannot exist, or the empty name.
READS = _apis(
    """FETCH LIST_OFFSETS METADATA OFFSET_FETCH FIND_COORDINATOR DESCRIBE_GROUPS LIST_GROUPS
    API_VERSIONS OFFSET_FOR_LEADER_EPOCH DESCRIBE_CONFIGS DESCRIBE_LOG_DIRS DESCRIBE_QUORUM
    LIST_PARTITION_REASSIGNMENTS DESCRIBE_CLUSTER DESCRIBE_PRODUCERS DESCRIBE_TRANSACTIONS
    LIST_TRANSACTIONS CONSUMER_GROUP_DESCRIBE LIST_CONFIG_RESOURCES DESCRIBE_TOPIC_PARTITIONS
    SHARE_GROUP_DESCRIBE STREAMS_GROUP_DESCRIBE DESCRIBE_SHARE_GROUP_OFFSETS READ_SHARE_GROUP_STATE
    READ_SHARE_GROUP_STATE_SUMMARY SASL_HANDSHAKE SASL_AUTHENTICATE DESCRIBE_ACLS
    DESCRIBE_CLIENT_QUOTAS DESCRIBE_USER_SCRAM_CREDENTIALS DESCRIBE_DELEGATION_TOKEN"""
)
# These change only what they name.
WRITES = _apis(
    """PRODUCE OFFSET_COMMIT JOIN_GROUP HEARTBEAT LEAVE_GROUP SYNC_GROUP CREATE_TOPICS DELETE_TOPICS
    DELETE_RECORDS INIT_PRODUCER_ID ADD_PARTITIONS_TO_TXN ADD_OFFSETS_TO_TXN END_TXN
    TXN_OFFSET_COMMIT ALTER_CONFIGS INCREMENTAL_ALTER_CONFIGS CREATE_PARTITIONS DELETE_GROUPS
    ELECT_LEADERS ALTER_PARTITION_REASSIGNMENTS OFFSET_DELETE CONSUMER_GROUP_HEARTBEAT
    SHARE_GROUP_HEARTBEAT SHARE_FETCH SHARE_ACKNOWLEDGE STREAMS_GROUP_HEARTBEAT
    ALTER_SHARE_GROUP_OFFSETS DELETE_SHARE_GROUP_OFFSETS
    STREAMS_GROUP_TOPOLOGY_DESCRIPTION_UPDATE"""
)
# With a login, a run has users and ACLs of its own.
OF_ACCESS = _apis("CREATE_ACLS DELETE_ACLS ALTER_USER_SCRAM_CREDENTIALS")
EVERYONE, SHARED_RESOURCES = "User:*", ("*", CLUSTER_NAME)
EXACT_PATTERNS = (PatternType.LITERAL, PatternType.PREFIXED)
# Patterns for the paths of fields, such as `topics.name`.
TOPIC_FIELDS = re.compile(
    r"(topics|topic_data|topics_data|topic_partitions)\.(name|topic)$|topic_names?$|_topics$"
)
OTHER_NAME_FIELDS = re.compile(r"(group_ids?|^groups|groups_names|transactional_ids?|topic_regex)$")
# The lists in responses that can show what belongs to others, and the name of an element.
LISTINGS = {
    ApiKey.METADATA: ("topics", "name"),
    ApiKey.DESCRIBE_TOPIC_PARTITIONS: ("topics", "name"),
    ApiKey.LIST_PARTITION_REASSIGNMENTS: ("topics", "name"),
    ApiKey.LIST_GROUPS: ("groups", "group_id"),
    ApiKey.LIST_TRANSACTIONS: ("transaction_states", "transactional_id"),
    ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS: ("results", "user"),
}
Joined = tuple[int, int, str]  # a producer's id and epoch, and a group in its open transaction


class Unsafe(Exception):
    """A request was not sent, because it could affect more than the run's own topics and groups."""


@dataclass
class Guard:
    """The rules for one run. `mark` is part of all its names.

    If the broker `is_disposable`, every request passes, and responses are still screened.
    """

    mark: str
    foreign_topic_ids: frozenset[bytes] = frozenset()
    is_disposable: bool = False
    foreign_names: frozenset[str] = frozenset()  # of the topics and groups that were there before
    verifies_transactions: bool = True  # whether the broker refuses writes outside an open one
    has_login: bool = False
    refusal: str = ""  # the last one, for a caller that cannot catch it
    _own_topic_ids: set[bytes] = field(default_factory=set)
    _adding: tuple[str, Joined] | None = None  # by the AddOffsetsToTxn that is under way
    _added: dict[str, set[Joined]] = field(default_factory=dict)  # by transactional id
    _own_sessions: set[int] = field(default_factory=set)

    def for_another_thread(self) -> Guard:
        """Return a guard with the same rules, since each follows only one request at a time."""
        return replace(self, _added={})

    def check(self, data: bytes) -> None:
        """Raise Unsafe unless `data` is whole frames, with their sizes, of harmless requests."""
        if self.is_disposable:
            return
        try:
            self._check_frames(data)
        except Unsafe as error:
            self.refusal = str(error)
            raise

    def allows(self, request: Message) -> bool:
        """Return whether a request with the run's own names would pass."""
        return self.is_disposable or not self._objection(request)

    def _check_frames(self, data: bytes) -> None:
        if len(data) > SENT_BYTES_MAX:
            raise Unsafe(f"it sends {len(data):,} bytes at once")
        rest = memoryview(data)
        while rest:
            size = int.from_bytes(rest[:4], "big")
            if len(rest) < 4 + size:
                raise Unsafe("it sends an incomplete frame")
            self._check_frame(rest[4 : 4 + size])
            rest = rest[4 + size :]

    def screen(self, response: Any) -> None:
        """Remove from a response what belongs to others, and learn which ids are the run's own."""
        key = response.API_KEY
        if key in (ApiKey.METADATA, ApiKey.CREATE_TOPICS):
            self._own_topic_ids.update(t.topic_id for t in response.topics if self.owns(t.name))
        if key in LISTINGS:
            items, name = LISTINGS[key]
            shown = [
                one
                for one in getattr(response, items)
                if self._shows(getattr(one, name)) or self._is_echo(one) or _is_internal(one)
            ]
            setattr(response, items, shown)
        if key == ApiKey.FETCH:
            self._own_sessions.add(response.session_id)
        elif key == ApiKey.DESCRIBE_ACLS:
            for one in response.resources:
                one.acls = [a for a in one.acls if self._shows_acl(one.resource_name, a.principal)]
            response.resources = [
                one for one in response.resources if one.acls or self._shows(one.resource_name)
            ]
        elif key == ApiKey.ADD_OFFSETS_TO_TXN and self._adding and not response.error_code:
            self._added.setdefault(self._adding[0], set()).add(self._adding[1])
        elif key == ApiKey.DESCRIBE_LOG_DIRS:
            for one in response.results:
                one.topics = [topic for topic in one.topics if self._shows(topic.name)]
        elif key == ApiKey.LIST_CONFIG_RESOURCES:
            response.config_resources = [
                one
                for one in response.config_resources
                if one.resource_type in (BROKER, BROKER_LOGGER) or self._shows(one.resource_name)
            ]
        elif key == ApiKey.DESCRIBE_CLIENT_QUOTAS and response.entries and not self.is_disposable:
            response.entries = []  # the run can set none

    def owns(self, name: str | None) -> bool:
        return name is not None and self.mark in name

    def _shows(self, name: str | None) -> bool:
        """Return whether a listing may have a name. On a disposable broker, some lack the mark."""
        return self.owns(name) or (self.is_disposable and name not in self.foreign_names)

    def _shows_acl(self, resource: str, principal: str) -> bool:
        names_nobody = principal == EVERYONE and resource in SHARED_RESOURCES
        return self._shows(resource) or self.owns(principal) or names_nobody

    def _is_echo(self, element: Any) -> bool:
        """Return whether an element only says that a name or id of the request is of no use."""
        name = getattr(element, "name", None) or ""
        if name in self.foreign_names and LEGAL_TOPIC.fullmatch(name):
            return False
        return bool(getattr(element, "error_code", 0)) and not getattr(element, "partitions", None)

    def _check_frame(self, frame: memoryview) -> None:
        try:
            header = parse_request_header(frame)
            api, version = API_TABLE.get(header.api_key), header.api_version
            if header.api_key == ApiKey.API_VERSIONS and version >= 0:
                return  # a version that is too new is how clients negotiate
            if api is None or not (
                api.min_version <= version <= api.max_version or version in api.removed_versions
            ):
                raise Unsafe("it sends an unknown API or version")
            is_of_access = self.has_login and api.key in OF_ACCESS
            if not (api.key in READS or api.key in WRITES or is_of_access):
                raise Unsafe(f"it sends {api.name}")
            request = decode(api.request, version, frame, header.body_position)
        except ProtocolError as error:
            raise Unsafe("it sends a malformed frame") from error
        if why := self._objection(request) or self._foreign_name(request, version):
            raise Unsafe(f"its {api.name} {why}")
        self._follow_transactions(request)

    def _follow_transactions(self, request: Any) -> None:
        if request.API_KEY == ApiKey.ADD_OFFSETS_TO_TXN:
            self._adding = request.transactional_id, _joined(request)
        elif request.API_KEY in (ApiKey.END_TXN, ApiKey.INIT_PRODUCER_ID):
            self._added.pop(request.transactional_id, None)

    def _objection(self, request: Any) -> str | None:
        """Return why a request reaches too far whichever names it has, or None."""
        match request.API_KEY:
            case ApiKey.CREATE_TOPICS | ApiKey.CREATE_PARTITIONS:
                for one in request.topics:
                    count = one.count if hasattr(one, "count") else one.num_partitions
                    if max(count, len(one.assignments or ())) > PARTITIONS_MAX:
                        return f"asks for over {PARTITIONS_MAX} partitions"
            case ApiKey.STREAMS_GROUP_HEARTBEAT if request.topology is not None:
                for part in request.topology.subtopologies:
                    made = (*part.state_changelog_topics, *part.repartition_source_topics)
                    if any(one.partitions > PARTITIONS_MAX for one in made):
                        return f"asks for over {PARTITIONS_MAX} partitions"
            case ApiKey.TXN_OFFSET_COMMIT if not self.verifies_transactions:
                # No marker would ever end it, and __consumer_offsets would not be compacted again.
                if _joined(request) not in self._added.get(request.transactional_id, ()):
                    return "could leave a hanging transaction, since the broker does not verify it"
            case ApiKey.ELECT_LEADERS if not request.topic_partitions:
                return "is for all partitions"
            case ApiKey.DESCRIBE_TOPIC_PARTITIONS if not request.topics:
                return "pages through all topics"
            case ApiKey.DELETE_TOPICS:
                if any(t.topic_id not in {ZERO_UUID, *self._own_topic_ids} for t in request.topics):
                    return "guesses a topic id"
            case ApiKey.FETCH if request.session_id and request.session_epoch in (0, -1):
                if request.session_id not in self._own_sessions:
                    return "closes a guessed session"
            case ApiKey.ALTER_CONFIGS | ApiKey.INCREMENTAL_ALTER_CONFIGS:
                for one in request.resources:
                    if one.resource_type in (BROKER, BROKER_LOGGER, CLIENT_METRICS):
                        return "changes the cluster's configs"
                    if not self.owns(one.resource_name):
                        return "names a resource that is not the run's own"
            case ApiKey.CREATE_ACLS:
                # The first ACL on a resource can lock everyone else out of it, whoever it is for.
                for one in request.creations:
                    if one.resource_type == AclResource.CLUSTER or not self.owns(one.resource_name):
                        return "names a resource that is not the run's own"
            case ApiKey.DELETE_ACLS:
                for one in request.filters:
                    name = one.resource_name_filter
                    is_exact = name is not None and one.pattern_type_filter in EXACT_PATTERNS
                    if not (is_exact and (self.owns(name) or self.owns(one.principal_filter))):
                        return "could match ACLs that are not the run's own"
            case ApiKey.ALTER_USER_SCRAM_CREDENTIALS:
                if not all(self.owns(u.name) for u in (*request.upsertions, *request.deletions)):
                    return "names a user that is not the run's own"
            case ApiKey.DESCRIBE_CONFIGS:
                for one in request.resources:
                    name = one.resource_name
                    may_exist = one.resource_type not in (BROKER, BROKER_LOGGER) and name
                    if may_exist and not self.owns(name):
                        return "names a resource that is not the run's own"
        return None

    def _foreign_name(self, request: Message, version: int) -> str | None:
        """Return what a request names that could be someone else's, or None."""
        key = request.API_KEY
        if key in (ApiKey.DESCRIBE_QUORUM, ApiKey.FIND_COORDINATOR):
            return None  # their responses do not depend on what has such a name
        # Before v4, Metadata cannot turn auto-creation off, and the field has its default.
        writes = key in WRITES or getattr(request, "allow_auto_topic_creation", False)
        for kind, value in _names(request, version):
            if kind == "id":
                if value == METADATA_TOPIC_ID or value in self.foreign_topic_ids:
                    return "has the id of a topic that is not the run's own"
            elif value is not None and not self.owns(value.replace("\\", "")):
                may_exist = LEGAL_TOPIC.fullmatch(value) if kind == "topic" else value
                may_exist = may_exist or (kind == "group" and value in self.foreign_names)
                # An empty pattern cancels a subscription, and Produce creates no transaction.
                is_nothing = not value and (kind == "pattern" or key == ApiKey.PRODUCE)
                if may_exist or (writes and (kind == "topic" or not is_nothing)):
                    return f"names a {kind} that is not the run's own"
        return None


def _joined(request: Any) -> Joined:
    return request.producer_id, request.producer_epoch, request.group_id


def _is_internal(element: Any) -> bool:
    return bool(getattr(element, "is_internal", False))


def _names(struct: Struct, version: int, path: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the kind and value of each topic, topic id, group and transactional id in a request."""
    cls: type = type(struct)  # mypy takes a type[Struct] for unhashable
    for name, kind in _name_fields(cls, version, path):
        value = getattr(struct, name)
        for one in value if isinstance(value, list) else (value,):
            if kind != "struct":
                yield kind, one
            elif one is not None:
                yield from _names(one, version, f"{path}{name}.")


@cache
def _name_fields(struct: type[Struct], version: int, path: str) -> list[tuple[str, str]]:
    found = []
    for one in untagged(struct, version) + tagged(struct, version):
        if not isinstance(one.element, str):
            found.append((one.name, "struct"))
        elif one.name == "topic_id":
            found.append((one.name, "id"))
        elif one.element == "string" and TOPIC_FIELDS.search(path + one.name):
            found.append((one.name, "topic"))
        elif one.element == "string" and OTHER_NAME_FIELDS.search(path + one.name):
            kind = "group" if "group" in one.name else "transactional id"
            kind = "pattern" if one.name.endswith("regex") else kind
            found.append((one.name, kind))
    return found
