"""Random faults for a simulated quorum. The same seed gives the same run."""

import random
from typing import TYPE_CHECKING

from kbroker.controller.raft.voters import Membership, Voter

from .network import CONFIG, LATE_MS, Quorum, endpoints_of

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.controller.raft.timeouts import RaftConfig

# Late messages can arrive this long after the last fault, and a few elections may follow.
CALM_MS = LATE_MS + 3_000


class Storm:
    """Injects random faults into a quorum, one for each call of `blow`."""

    def __init__(
        self,
        seed: int,
        voters: int,
        *,
        observers: int,
        brokers: int = 0,
        config: RaftConfig = CONFIG,
    ) -> None:
        self.rng = random.Random(seed)
        self.quorum = Quorum(
            voters,
            seed,
            observers=observers,
            brokers=brokers,
            is_dynamic=self.rng.random() < 0.5,
            loss=self.rng.choice([0.0, 0.05, 0.2]),
            delay_ms=40,
            config=config,
        )
        self._value = 0
        self._happenings: list[tuple[int, Callable[[], None]]] = [
            (12, self.propose),
            (2, self.cut_some),
            (2, self.part),
            (3, self.mend),
            (3, self.topple),
            (3, self.crash),
            (2, self.crash_midway),
            (4, self.revive),
            (1, self.resign),
            (1, self.fill_disk),
            (1, self.empty_disk),
            (3, self.condense),
            (3, self.change_voters),
            (1, self.replace_disk),
        ]

    @property
    def nodes(self) -> list[int]:
        return list(self.quorum.keys)

    def blow(self) -> None:
        weights, happenings = zip(*self._happenings, strict=True)
        self.rng.choices(happenings, weights)[0]()
        self.quorum.run(self.rng.randint(1, 250))

    def calm(self) -> None:
        """End all faults and start all nodes."""
        self.quorum.cut = set()
        self.quorum.loss = 0.0
        self.quorum.dying.clear()
        for disk in self.quorum.disks.values():
            disk.is_full = False
        for node_id in self.nodes:
            self.quorum.start(node_id)

    # Faults and inputs

    def propose(self) -> None:
        self._value += 1
        self.quorum.propose(b"%d" % self._value)

    def cut_some(self) -> None:
        pairs = [(a, b) for a in self.nodes for b in self.nodes if a != b]
        self.quorum.cut = {pair for pair in pairs if self.rng.random() < 0.3}

    def part(self) -> None:
        side = set(self.rng.sample(self.nodes, self.rng.randint(1, len(self.nodes))))
        pairs = [(a, b) for a in self.nodes for b in self.nodes]
        self.quorum.cut = {(a, b) for a, b in pairs if (a in side) != (b in side)}

    def mend(self) -> None:
        self.quorum.cut = set()

    def topple(self) -> None:
        """Isolate each new leader at once, so that its records reach no other log."""
        epoch = 0
        for _ in range(60):
            self.quorum.run(self.rng.randint(1, 20))
            leader = self.quorum.leader
            if leader is not None and leader.epoch > epoch:
                epoch = leader.epoch
                self.propose()
                self.quorum.isolate(leader.local.id)

    def crash(self) -> None:
        self.quorum.crash(self.rng.choice(self.nodes), loses_power=self.rng.random() < 0.7)

    def crash_midway(self) -> None:
        self.quorum.dying.add(self.rng.choice(self.nodes))

    def revive(self) -> None:
        for node_id in self.nodes:
            self.quorum.start(node_id)

    def resign(self) -> None:
        self.quorum.resign(self.rng.choice(self.nodes))

    def fill_disk(self) -> None:
        self.quorum.disks[self.rng.choice(self.nodes)].is_full = True

    def empty_disk(self) -> None:
        for disk in self.quorum.disks.values():
            disk.is_full = False

    def condense(self) -> None:
        node_id = self.rng.choice(self.nodes)
        if node_id in self.quorum.nodes:
            self.quorum.condense(node_id, cleans=self.rng.random() < 0.7)

    def change_voters(self) -> None:
        """Add or remove a voter, or upgrade static voters to dynamic ones."""
        leader = self.quorum.leader
        if leader is None or leader.leader_state is None:
            return
        now = leader.history.latest
        if now.kraft_version == 0:
            described = leader.leader_state.described_voters()
            if described is not None:
                self.quorum.change_membership(leader.local.id, Membership(1, described))
            return
        candidates = [i for i in self.nodes if i not in self.quorum.brokers]
        node_id = self.rng.choice(candidates)
        new = now.without_voter(node_id)
        if not now.voters.contains(self.quorum.keys[node_id]):
            new = new.with_voter(Voter(self.quorum.keys[node_id], endpoints_of(node_id)))
        if leader.may_change_voters and len(new.voters) and self.quorum.is_viable(new.voters):
            self.quorum.change_membership(leader.local.id, new)

    def replace_disk(self) -> None:
        """Replace the disk of a random node, unless it is a voter."""
        node_id = self.rng.choice(self.nodes)
        before = self.quorum.keys[node_id]
        named = [disk.recover(self.quorum.static)[1] for disk in self.quorum.disks.values()]
        voters = [history.latest.voters for history in named]
        if any(each.contains(before) for each in voters):
            return
        self.quorum.replace_disk(node_id)


def storm(seed: int, length: int = 40, config: RaftConfig = CONFIG) -> Quorum:
    """Run random faults, then check that the quorum recovers. The seed decides its size."""
    rng = random.Random(seed)
    made = Storm(
        seed,
        rng.choice([1, 2, 3, 3, 3, 4, 5]),
        observers=rng.randint(0, 2),
        brokers=rng.randint(0, 1),
        config=config,
    )
    quorum = made.quorum
    for _ in range(length):
        made.blow()
    made.calm()
    quorum.settle(CALM_MS)
    # A late copy of a vote may still cause an election, which can lose the record.
    before, end_ms = len(quorum.model.acknowledged), quorum.now_ms + CALM_MS
    while len(quorum.model.acknowledged) == before:
        assert quorum.now_ms < end_ms, "all agree, but do not go on"
        quorum.propose(b"after the storm %d" % quorum.now_ms)
        quorum.settle(CALM_MS)
    quorum.check_at_the_end()
    return quorum
