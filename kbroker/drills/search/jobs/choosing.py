"""Chooses how many jobs run side by side if the user has not passed --jobs. It does no I/O."""

from typing import TYPE_CHECKING, Final, NamedTuple

from .sharing import remedies

if TYPE_CHECKING:
    from kbroker.drills.options import Options
    from kbroker.drills.run.services.resource_usage import Usage
    from kbroker.system.usage.interface import Machine

JOBS_MAX: Final = 8  # the single brokers and the relays of all jobs share one event loop
JOBS_A_CORE_MAX: Final = 3
# A job needs about the baseline run's CPU time in this time. The baseline run's own length would
# not do: a busy machine stretches it, and the service would seem cheap just when CPU is scarce.
CYCLE_S: Final = 10.0
# A fault starts a second instance of one service, which may be so much larger than the average.
LARGEST_BY_AVERAGE: Final = 2.0
CLUSTER_BYTES: Final = 250 << 20
MEMORY_SHARE: Final = 0.75


class Choice(NamedTuple):
    jobs: int
    sentence: str


def is_open(options: Options) -> bool:
    """Return True if the user has not set --jobs, and running scenarios in parallel could help.

    Scenarios that are chosen by name get one job, since they may reproduce a failure that needs
    them to run in order without a restart of the service.
    """
    return options.chooses_jobs and len(options.only) != 1 and not options.is_sequence


def choose(options: Options, usage: Usage, machine: Machine) -> Choice:
    """Return how many parallel jobs CPU and memory allow, and a message that explains it.

    The number is 1 if the jobs might share a port, a file or a database.
    """
    if options.fail_on == "warning":
        return Choice(1, "Using one job, since other jobs could cause a warning, which would fail.")
    by_cpu = min(JOBS_A_CORE_MAX, CYCLE_S / max(usage.cpu_s, 1.0)) * machine.cores
    second = min(1.0, LARGEST_BY_AVERAGE / len(options.services))
    job_bytes = (1 + second) * usage.memory_bytes + CLUSTER_BYTES
    by_memory = MEMORY_SHARE * machine.free_bytes / job_bytes
    count = int(min(by_cpu, by_memory, JOBS_MAX))
    if count < 2 and usage.is_seen:
        scarce = "CPU" if by_cpu < by_memory else "free memory"
        return Choice(1, f"Using one job, because there is too little {scarce} for two.")
    if found := remedies(options, usage):
        steps = "".join(f"\n  - {each}" for each in found)
        return Choice(1, f"Using one job, because jobs might disturb each other. For more:{steps}")
    return Choice(count, f"Using {count} jobs. --jobs sets another number.")
