"""The services under drill, with what their calm run has established. There may be only one."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.drills.judge.inputs import Reference
from kbroker.drills.judge.topology import Topology
from kbroker.drills.options.services import UNNAMED
from kbroker.drills.troubles.profile import Profile
from kbroker.drills.turns import Turns

if TYPE_CHECKING:
    from kbroker.drills.judge.compare.baseline import Baseline
    from kbroker.drills.options import Options
    from kbroker.drills.seed.inputs import Template


@dataclass(frozen=True, slots=True, kw_only=True)
class System:
    """What is known of a system, whether or not it runs. Each start of it is a `LiveSystem`.

    The calm run fills in the last five fields.
    """

    options: Options
    template: Template
    turns: Turns = field(default_factory=Turns)
    # The services that fail with a list of bootstrap servers. Any start may add to them.
    takes_one_address: set[str] = field(default_factory=set)
    profile: Profile = field(default_factory=Profile)
    baseline: Baseline | None = None
    topology: Topology = field(default_factory=Topology)
    can_share_start: bool = False  # one start can play many rounds
    slowdown: float = 1.0  # how many times longer work takes, because the CPU is busy

    @property
    def reference(self) -> Reference:
        assert self.baseline is not None, "the calm run has succeeded"
        return Reference(baseline=self.baseline, profile=self.profile, topology=self.topology)

    def profile_of(self, service: str) -> Profile:
        """Return what is known of a service, which before the calm run is nothing."""
        return self.profile if service == UNNAMED else self.profile.services.get(service, Profile())
