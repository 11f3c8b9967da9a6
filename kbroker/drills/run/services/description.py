"""Holds what is known about the service or services under test, across their restarts."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.drills.faults.profile import Profile
from kbroker.drills.judge.inputs import Reference
from kbroker.drills.judge.topology import Topology
from kbroker.drills.options.services import UNNAMED
from kbroker.drills.turns import Turns

if TYPE_CHECKING:
    from kbroker.drills.judge.compare.expected_results import ExpectedResults
    from kbroker.drills.options import Options
    from kbroker.drills.seed.inputs import Template


@dataclass(frozen=True, slots=True, kw_only=True)
class System:
    """The user's options and input records, and all that is known about the services under test.

    The run without faults supplies the services' measured behavior and expected results. A
    `LiveSystem` is a `System` that is running.
    """

    options: Options
    template: Template
    turns: Turns = field(default_factory=Turns)
    # The services that fail with a list of bootstrap servers. Any start may add to them.
    takes_one_address: set[str] = field(default_factory=set)
    profile: Profile = field(default_factory=Profile)
    expected_results: ExpectedResults | None = None
    topology: Topology = field(default_factory=Topology)
    can_share_start: bool = False  # many rounds can be run without restarting the services
    has_late_results: bool = False  # they can come long after their commit, as from an outbox
    seems_separate: bool = False  # kbroker has watched it, and saw nothing that jobs would share
    slowdown: float = 1.0  # how many times longer work takes, because the CPU is busy

    @property
    def reference(self) -> Reference:
        assert self.expected_results is not None, "the baseline run has succeeded"
        return Reference(
            expected_results=self.expected_results, profile=self.profile, topology=self.topology
        )

    def profile_of(self, service: str) -> Profile:
        """Return how a service behaved in the baseline run, or an empty `Profile` before that."""
        return self.profile if service == UNNAMED else self.profile.services.get(service, Profile())
