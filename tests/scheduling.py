"""Decides which tests of a run with `-n` stay together on one worker."""

from xdist.scheduler import LoadFileScheduling

# These files take minutes, and their tests share no fixture. One worker would finish long
# after the others.
HANDED_OUT_SINGLY = (
    "tests/sim/test_storms.py",
    "tests/kbroker/broker/node/test_side_files.py",
    "tests/interop/foreign/test_exactly_once.py",
)


class Scheduling(LoadFileScheduling):
    """Keeps a file on one worker, so that its fixtures are set up once, unless it is listed."""

    def _split_scope(self, nodeid: str) -> str:
        file = super()._split_scope(nodeid)
        return nodeid if file in HANDED_OUT_SINGLY else file
