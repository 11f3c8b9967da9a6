"""The consumers of the workload that form a group, with either protocol.

Members 0 and 1 stay, and 1 may be slow to give up its partitions. Member 2 comes and goes.
"""

import time
import uuid
from math import inf
from typing import TYPE_CHECKING

from kbroker.compat.behaviour import consumer_groups, groups
from kbroker.compat.behaviour.topic_requests import assert_none
from kbroker.compat.kit import group_requests
from kbroker.compat.marks import Invariant
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.codec import decode, encode
from kbroker.wire.errors import ErrorCode
from kbroker.wire.records.consumer_protocol_assignment import (
    ConsumerProtocolAssignment,
    TopicPartition,
)
from kbroker.wire.records.consumer_protocol_subscription import ConsumerProtocolSubscription

from .clients import by_topic
from .consumers import Consumer
from .ledger import Broken
from .settings import Setting

if TYPE_CHECKING:
    from kbroker.wire.messages.join_group import JoinGroupResponse

    from .clients import Shared

SLOW, VISITOR = 1, 2
HEARTBEAT_INTERVAL_S = 0.5
BEYOND_SESSION_S = 2  # by which a slow member outlasts a session of the classic protocol
STAY_S, ABSENCE_S = (0.5, 3.0), (0.2, 1.5)  # of the member that comes and goes
RESTARTS_SHARE, CRASHES_SHARE = 0.5, 0.15  # of its departures


class Member(Consumer):
    def __init__(self, shared: Shared, number: int) -> None:
        super().__init__(shared, number)
        if Setting.STATIC_MEMBERS in self.settings:
            self.instance = f"instance-{number}"
        self._revokes_at = inf

    def run(self) -> None:
        try:
            self._stay()
            while not self.shared.produced.is_set():
                self.own(())
                if self.random.random() < self.vanishing_share:
                    self.suspend()
                else:
                    self.leave()
                    self.shared.sleep(self.random.uniform(*ABSENCE_S))
                self.connect()
                self._stay()
            self.own(())
            self.leave()
        finally:
            if self.shared.stopped.is_set():
                self.raw.note_heartbeat_gap()

    def join(self) -> None:
        """Join as a new member."""
        raise NotImplementedError

    def heartbeat(self) -> None:
        """Send a heartbeat, and take part in a rebalance that it announces."""
        raise NotImplementedError

    def leave(self) -> None:
        raise NotImplementedError

    def suspend(self) -> None:
        """Stop without leaving, as in a crash or in the restart of a static member."""

    @property
    def vanishing_share(self) -> float:
        return RESTARTS_SHARE if self.instance else 0

    def may_revoke(self) -> bool:
        """Return whether to give up partitions now. A slow member keeps up its heartbeats."""
        is_slow = self.number == SLOW and Setting.SLOW_MEMBER in self.settings
        delay_s = self.shared.conditions.session_ms / 1000 + BEYOND_SESSION_S if is_slow else 0
        self._revokes_at = min(self._revokes_at, time.monotonic() + delay_s)
        if time.monotonic() < self._revokes_at and not self.shared.produced.is_set():
            return False
        self._revokes_at = inf
        return True

    def _stay(self) -> None:
        self.step_began = time.monotonic()
        self.join()
        stay_s = self.random.uniform(*STAY_S) if self.number == VISITOR else inf
        leaves_at = time.monotonic() + stay_s
        while time.monotonic() < leaves_at:
            self.step_began = time.monotonic()
            self.poll()
            if time.monotonic() - self.raw.heartbeat_at > HEARTBEAT_INTERVAL_S:
                self.heartbeat()


class ClassicMember(Member):
    """A member that gives up all its partitions in each rebalance."""

    def join(self) -> None:
        self.member_id = ""
        self._rebalance()

    def heartbeat(self) -> None:
        began, group = time.monotonic(), self.shared.group
        code = groups.heartbeat(self.raw, group, self.member_id, self.generation, self.instance)
        self.raw.heartbeat_at = began
        if code != ErrorCode.REBALANCE_IN_PROGRESS:
            assert_none(code)
        elif self.may_revoke():
            self.own(())
            self._rebalance()

    def leave(self) -> None:
        response = groups.leave(self.raw, self.shared.group, (self.member_id, None))
        self.raw.heartbeat_at = inf
        assert_none(response.error_code)
        for one in response.members:
            assert_none(one.error_code)

    @property
    def vanishing_share(self) -> float:
        # In the consumer protocol, the broker's session timeout would outlast the workload.
        crashes = Setting.CHANGING_MEMBERS in self.settings
        return CRASHES_SHARE if crashes else super().vanishing_share

    def _rebalance(self) -> None:
        group = self.shared.group
        subscription = ConsumerProtocolSubscription(topics=list(self.shared.topics))
        subscription.rack_id = f"rack-{self.number}" if Setting.RACK in self.settings else None
        while True:
            self.shared.sleep(0)
            request = group_requests.join(
                group,
                self.member_id,
                instance=self.instance,
                protocols={"range": b"\0\3" + encode(subscription, 3)},
                session_ms=self.shared.conditions.session_ms,
            )
            joined = groups.join(self.raw, request)
            assert_none(joined.error_code)
            self.member_id, self.generation = joined.member_id, joined.generation_id
            self.abort_a_commit()
            leads = joined.leader == self.member_id and not joined.skip_assignment
            assignments = self._assign(joined) if leads else None
            synced = groups.sync(self.raw, group, joined, assignments, instance=self.instance)
            if synced.error_code != ErrorCode.REBALANCE_IN_PROGRESS:
                break
        assert_none(synced.error_code)
        # A static member that restarts has a new id, and may get the assignment of its old one.
        given = self.ledger.assignments.get((self.generation, self.member_id))
        if synced.assignment != given and (given or not self.instance):
            detail = f"member {self.number} gets another assignment than its leader has sent"
            raise Broken(Invariant.ONE_OWNER, detail)
        topics = decode(ConsumerProtocolAssignment, 0, synced.assignment, 2).assigned_partitions
        self.own([self.shared.partition(t.topic, b"", n) for t in topics for n in t.partitions])

    def _assign(self, joined: JoinGroupResponse) -> dict[str, bytes]:
        """Deal the partitions to the members, in another way in each generation."""
        for one in joined.members:
            topics = decode(ConsumerProtocolSubscription, 3, one.metadata, 2).topics
            if topics != list(self.shared.topics):
                raise Broken(Invariant.RESPONSES, "the leader gets a changed subscription")
        partitions = self.random.sample(self.shared.partitions, len(self.shared.partitions))
        assignments = {}
        for index, one in enumerate(joined.members):
            share = by_topic(partitions[index :: len(joined.members)])
            assignment = ConsumerProtocolAssignment([TopicPartition(*t) for t in share.items()])
            assignments[one.member_id] = encoded = b"\0\0" + encode(assignment, 0)
            self.ledger.assignments[self.generation, one.member_id] = encoded
        return assignments


class ConsumerGroupMember(Member):
    """A member of the consumer protocol (KIP-848), which gives up only what it is told to."""

    # The last assignment, until it is acknowledged. That is due even if it changes nothing here,
    # since it may revoke what an earlier one gave before the member had taken it.
    _assigned: consumer_groups.Partitions | None = None

    def join(self) -> None:
        self.member_id, self._assigned = str(uuid.uuid4()), None
        self._ask(consumer_groups.JOINING)
        self.heartbeat()

    def heartbeat(self) -> None:
        self._ask(self.generation)
        if (assigned := self._assigned) is None:
            return
        partitions = {self.shared.partition("", *one) for one in assigned}
        if partitions >= self.positions.keys() or self.may_revoke():
            self.own(partitions)
            self._assigned = None
            self._ask(self.generation, owned=assigned)

    def leave(self) -> None:
        self._ask(consumer_groups.LEAVING)
        self.raw.heartbeat_at = inf

    def suspend(self) -> None:
        self._ask(consumer_groups.LEAVING_FOR_NOW)

    def _ask(self, epoch: int, owned: consumer_groups.Partitions | None = None) -> None:
        began, topics = time.monotonic(), list(self.shared.topics)
        member = consumer_groups.Member(
            self.raw, self.shared.group, topics, self.member_id, self.instance
        )
        version = int(self.raw.has(ApiKey.CONSUMER_GROUP_HEARTBEAT, 1))
        response = member.ask(epoch, owned=owned, version=version)
        self.raw.heartbeat_at = began
        assert_none(response.error_code)
        self.member_id, self.generation = (
            response.member_id or self.member_id,
            response.member_epoch,
        )
        if (assigned := consumer_groups.assigned_by(response)) is not None:
            self._assigned = assigned
