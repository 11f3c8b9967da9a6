"""A disk that does not preallocate: a file's configs could ask for 2 GiB for each partition."""

from kbroker.harness.control.agent.disk import ControlledDisk
from kbroker.storage.disk.os_disk import OsFile


class UnreservedDisk(ControlledDisk):
    def _file(self, path: str, fd: int, size: int) -> OsFile:
        return _File(path, fd, size, is_temporary=self.is_temporary)


class _File(OsFile):
    __slots__ = ()

    def reserve(self, size: int) -> None:
        """Leave the file as it is. Appends extend it."""
