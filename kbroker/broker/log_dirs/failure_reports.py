"""Paths at which a disk call failed, until the failure watch looks at their directories."""

import trio


class FailureReports:
    """Collects a broker's disk failures for `failures.FailureWatch`."""

    def __init__(self) -> None:
        self._paths: set[str] = set()
        self._reported = trio.Event()

    def report(self, path: str) -> None:
        """Report a failed call on a log directory or on a path inside one."""
        self._paths.add(path)
        self._reported.set()

    async def wait(self) -> None:
        """Wait until there is a pending report."""
        await self._reported.wait()

    def take(self) -> set[str]:
        """Return the paths reported since the last call."""
        paths, self._paths = self._paths, set()
        self._reported = trio.Event()
        return paths
