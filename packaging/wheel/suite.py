"""A step of setuptools that packs the compatibility suite into the wheel, for `kbroker compat`.

As an archive it gets no bytecode, and takes a fraction of the disk space. A source tree without
compat/, such as the image's or the standalone archive's, gives a wheel without the suite.
"""

import io
import tarfile
from pathlib import Path

from setuptools.command.build_py import build_py

ARCHIVE = "kbroker/compat.tar.xz"
# MANIFEST.in must cover these.
SOURCES = (
    *("compat/*.py", "compat/behaviour/*.py", "compat/clients/*.py"),
    *("compat/command/**/*", "compat/differential/*.py", "compat/differential/scenarios/*.py"),
    *("tests/__init__.py", "tests/kit/*.py"),
    *("tests/storage/__init__.py", "compat/kit/old_batches.py"),
)
RECORDINGS = "compat/differential/recorded/*[0-9].json.zst"
TESTS_THAT_RUN = ("behaviour", "clients")  # the tests of other folders test the suite itself
SKIPPABLE_FRAME = b"\x50\x2a\x4d\x18\x04\0\0\0"  # see compat/differential/recording.py


class BuildWithSuite(build_py):
    def run(self) -> None:
        super().run()
        target = Path(self.build_lib, ARCHIVE)
        target.unlink(missing_ok=True)  # of an earlier build
        if not self.editable_mode and Path("compat/command").is_dir():
            pack(Path(), target)


def pack(root: Path, target: Path) -> None:
    """Write the archive. The same sources give the same bytes."""
    files = {
        path: path.read_bytes()
        for pattern in SOURCES
        for path in sorted(root.glob(pattern))
        if path.is_file() and _is_needed(path.relative_to(root))
    }
    files |= {path: _without_requests(path.read_bytes()) for path in sorted(root.glob(RECORDINGS))}
    with tarfile.open(target, "w:xz") as archive:
        for path, content in files.items():
            member = tarfile.TarInfo(path.relative_to(root).as_posix())
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))


def _is_needed(path: Path) -> bool:
    if "__pycache__" in path.parts or "tests" in path.parts[1:]:
        return False
    return not path.name.startswith("test_") or path.parent.name in TESTS_THAT_RUN


def _without_requests(recording: bytes) -> bytes:
    if not recording.startswith(SKIPPABLE_FRAME):
        return recording
    start = len(SKIPPABLE_FRAME) + 4
    return recording[: start + int.from_bytes(recording[start - 4 : start], "little")]
