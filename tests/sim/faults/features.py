"""The optional features of a simulation, which a seed draws independently of each other.

Each has a random stream of its own. So a simulation without features is the same run whatever is
added here, and a seed that once found a bug keeps its scenario.
"""

from random import Random

COMPACTED_TRANSACTIONS = "transactions on compacted topics"
AUTHORIZER = "authorizer"
FULL_DISK = "full disk"
AGE = "age"  # see `age.py`
OPERATOR = "operator"  # see `clients/operator/`
MISTAKES = "mistakes"  # see `mistakes.py`
BUSY_STARTS = "changes during starts"  # see `clients/during_starts.py`
# No flush setting, and power losses of all nodes. Other seeds set flush.messages=1, or do not sync.
DEFAULT_SYNC = "default sync"
PIPELINES = "pipelines on slow disks"  # see `clients/pipelines.py`
RANDOM_TURNS = "random turns"  # every kind of simulation can have it
SHARE = 0.5  # of the seeds, for each feature


def features_of(seed: int, possible: tuple[str, ...]) -> tuple[str, ...]:
    """Return those of the `possible` features that the seed draws."""
    return tuple(each for each in possible if Random(f"{seed} {each}").random() < SHARE)
