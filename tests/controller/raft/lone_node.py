"""One quorum node whose peers are played by the test."""

import random
from typing import TYPE_CHECKING

from kbroker.controller.raft.effects import Answered, Asked, Effects, Event, Tick, Unanswered
from kbroker.controller.raft.log import EpochLog
from kbroker.controller.raft.messages import Known, Vote, VoteReply
from kbroker.controller.raft.node import RaftNode
from kbroker.controller.raft.timeouts import RaftConfig
from kbroker.controller.raft.voters import MembershipHistory, ReplicaKey

from .network import endpoints_of, voter_set

if TYPE_CHECKING:
    from kbroker.controller.raft.effects import Ask
    from kbroker.controller.raft.messages import Reply, Request
    from kbroker.controller.raft.roles import ElectionState
    from kbroker.controller.raft.voters import Endpoints, VoterSet


ONE, TWO, THREE, FOUR = (ReplicaKey(i) for i in (1, 2, 3, 4))
LONG_MS = 10_000
DEFAULTS = RaftConfig()


def log_of(*epochs: tuple[int, int]) -> EpochLog:
    """Build a flushed log from (epoch, record count) pairs."""
    log = EpochLog()
    for epoch, records in epochs:
        log.append(epoch, log.end_offset, log.end_offset + records)
    log.flushed_offset = log.end_offset
    return log


class LoneNode:
    """A Raft node under test. `asked` holds its latest request by type and destination id."""

    def __init__(
        self,
        voters: int = 3,
        stored: ElectionState | None = None,
        log: EpochLog | None = None,
        *,
        key: ReplicaKey = ONE,
        voter_set: VoterSet | None = None,
        history: MembershipHistory | None = None,
        config: RaftConfig = DEFAULTS,
        seed: int = 1,
        endpoints: Endpoints | None = None,
    ) -> None:
        """Start the node at time 0."""
        static = voters_of(voters) if voter_set is None else voter_set
        self.now_ms = 0
        self.asked: dict[tuple[type[object], int], Ask] = {}
        self.node = RaftNode(
            local=key,
            history=history or MembershipHistory(static),
            log=log or EpochLog(),
            stored=stored,
            config=config,
            rng=random.Random(seed),
            endpoints=endpoints_of(key.id) if endpoints is None else endpoints,
        )
        self.effects = self._note(self.node.start(0))

    def _note(self, effects: Effects) -> Effects:
        for ask in effects.ask:
            node_id = int(ask.to.host.removeprefix("node"))
            self.asked.pop((type(ask.message), node_id), None)
            self.asked[type(ask.message), node_id] = ask
        self.effects = effects
        return effects

    def step(self, event: Event) -> Effects:
        return self._note(self.node.step(event, self.now_ms))

    def wait(self) -> Effects:
        """Advance the time to the node's next deadline."""
        self.now_ms = max(self.now_ms, self.node.deadline_ms)
        return self.step(Tick())

    def wait_for(self, kind: type[Request]) -> None:
        """Advance the time until the node sends a request of this type."""
        self.wait()
        while not any(isinstance(each.message, kind) for each in self.effects.ask):
            self.wait()

    def time_out(self) -> Effects:
        """Advance the time until the node's role times out."""
        role = self.node.role
        while self.node.role is role:
            self.now_ms = max(self.now_ms, role.deadline_ms)
            self.step(Tick())
        return self.effects

    def ask(self, message: Request) -> Reply:
        """Deliver a request to the node and return its immediate response."""
        effects = self.step(Asked("sender", message))
        (answer,) = [each for each in effects.answer if each.to == "sender"]
        return answer.message

    def sent[R](self, kind: type[R], to: int) -> R:
        """Return the latest request of this type to the node `to`."""
        message = self.asked[kind, to].message
        assert isinstance(message, kind)
        return message

    def last_asked(self, kind: type[Request]) -> int:
        """Return the id of the node that got the latest request of this type."""
        return [node_id for each, node_id in self.asked if each is kind][-1]

    def hear(self, kind: type[Request], node_id: int, reply: Reply) -> Effects:
        """Deliver the response of `node_id` to the latest request of this type."""
        return self.step(Answered(self.asked[kind, node_id].token, reply))

    def hear_nothing(self, kind: type[Request], node_id: int) -> Effects:
        return self.step(Unanswered(self.asked[kind, node_id].token))

    def vote(self, node_id: int, *, granted: bool = True) -> Effects:
        known = Known(self.sent(Vote, node_id).epoch)
        return self.hear(Vote, node_id, VoteReply(known, granted=granted))

    def lead(self) -> Effects:
        """Make the node win an election with the vote of node 2."""
        self.time_out()
        self.vote(2)
        return self.vote(2)

    def known(self, leader_id: int | None) -> Known:
        """Return the leader information of a peer in the same epoch."""
        return Known(
            self.node.epoch, leader_id, () if leader_id is None else endpoints_of(leader_id)
        )


def voters_of(count: int) -> VoterSet:
    return voter_set(*(ReplicaKey(i) for i in range(1, count + 1)))
