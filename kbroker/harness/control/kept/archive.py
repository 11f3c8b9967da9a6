"""The file of a failed test: a zip of MANIFEST and of NODE/LOG_DIR_NUMBER/PATH. All calls block.

It is one file, because CI artifacts lose modes, links and empty directories. Anybody may have
written it, so all its names and sizes are checked before the first entry is extracted.
"""

import io
import json
import os
import re
import zlib
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final, NamedTuple
from zipfile import ZIP_DEFLATED, ZIP_STORED, BadZipFile, ZipFile

from kbroker.common.inputs import UserError
from kbroker.common.text import cut, printable, printable_lines
from kbroker.harness.control.agent.kept_keys import kept_keys
from kbroker.local.kept_files import KEPT_MAX, SUFFIX, pending_path, signature
from kbroker.local.private_files import write_private
from kbroker.storage.checkpoint.checkpoint_files import (
    CLEAN_SHUTDOWN,
    META_PROPERTIES,
    PARTITION_METADATA,
)
from kbroker.storage.file_names import GAPS, TXN_WITNESS, checked_name
from kbroker.storage.loader.clean_shutdown_sizes import SIZES_FILE
from kbroker.storage.log_dir.case_collisions import MERGED_FILE
from kbroker.system.files import PRIVATE_DIRECTORY, make_directory, native_path

from .log_ends import ends_of_files
from .story import NO_STORY, TEXT_MAX, Story, checked_story

if TYPE_CHECKING:
    from kbroker.harness.control.calls import Files
    from kbroker.harness.control.messages import Fields

FORMAT: Final = 1
MANIFEST: Final = "kbroker.json"
BYTES_MAX: Final = 1 << 30  # of all nodes together, before compression
NAME_CHARACTERS_MAX: Final = 60
ENTRIES_MAX: Final = 500_000
MANIFEST_BYTES_MAX: Final = 16 << 20
# A broker reads and parses these files as a whole.
SMALL_FILE_BYTES_MAX: Final = 64 << 10
LIST_FILE_BYTES_MAX: Final = 16 << 20  # one with a line for each partition or leader epoch
PARSED_BYTES_MAX: Final = 64 << 20  # of both kinds together
_SMALL_FILES: Final = (
    *(META_PROPERTIES, PARTITION_METADATA, CLEAN_SHUTDOWN),
    *("quorum-state", TXN_WITNESS, MERGED_FILE),
)
_LIST_FILES: Final = ("-checkpoint", "bootstrap.checkpoint", SIZES_FILE, GAPS)
SHOWN_REPORT_CHARACTERS_MAX: Final = 100_000
NODES_MAX: Final = 100
LOG_DIRS_MAX: Final = 100  # of one node
_DEPTH_MAX: Final = 4  # node, log directory, partition, file
# zipfile raises RuntimeError for an entry that is encrypted.
_DAMAGED_ZIP: Final = (BadZipFile, zlib.error, EOFError, RuntimeError)
_DAMAGE: Final = (*_DAMAGED_ZIP, LookupError, ValueError, TypeError, OverflowError)
_TIME_MS_MAX: Final = 1 << 44  # the year 2527, which every system can format


class KeptNode(NamedTuple):
    """A node's kept keys. Its log directories are named by numbers."""

    id: int
    keys: dict[str, str]
    log_dirs: list[int]
    metadata_dir: int


class Manifest(NamedTuple):
    test: str
    time_ms: int
    report: str
    has_registry: bool
    nodes: list[KeptNode]
    story: Story = NO_STORY
    ends: tuple[tuple[str, int], ...] = ()  # each partition's end offset; none up to release 0.23.0

    @property
    def time(self) -> datetime:
        return datetime.fromtimestamp(self.time_ms / 1000, UTC)

    def first_page(self) -> Fields:
        return {
            "test": printable(cut(self.test, TEXT_MAX)),
            "time_ms": self.time_ms,
            "report": printable_lines(cut(self.report, SHOWN_REPORT_CHARACTERS_MAX)),
            "rows": [each._asdict() for each in self.story.rows],
            "start": self.story.start,
            "warnings": self.story.warnings,
        }


def write_archive(directory: str, manifest: Manifest, files: Files) -> str:
    """Write a file under a hidden name, and return its path for `publish`. Raises OSError."""
    test = re.sub(r"[^A-Za-z0-9_]+", "-", manifest.test)[-NAME_CHARACTERS_MAX:].strip("-")
    parts = (f"{manifest.time:%Y%m%d-%H%M%S}", test, os.urandom(3).hex())
    name = "-".join(filter(None, parts)) + SUFFIX
    manifest = manifest._replace(
        ends=tuple(each for each in ends_of_files(files).items() if each[1])
    )
    content = io.BytesIO()
    with ZipFile(content, "w", ZIP_DEFLATED, compresslevel=1) as archive:
        archive.comment = signature(name)
        text = json.dumps({"format": FORMAT, **manifest._asdict()}, ensure_ascii=False)
        archive.writestr(MANIFEST, text.encode(errors="backslashreplace"))
        for path, each in files.items():
            archive.writestr(f"{path}/" if each is None else path, each or b"")
    make_directory(directory, PRIVATE_DIRECTORY)
    write_private(path := pending_path(directory, name), content.getvalue())
    return path


def extract_archive(path: str, directory: str) -> Manifest:
    """Copy the nodes' files into an empty directory. Raises UserError."""
    try:
        if os.path.isdir(path):
            raise UserError(f"{path} is a directory. Name one of its {SUFFIX} files.")
        with ZipFile(path) as archive:
            _check_sizes(archive)
            manifest = _read_manifest(archive)
            _check_names(archive, manifest)
            archive.extractall(native_path(directory))  # which creates no links and sets no modes
            return manifest
    except FileNotFoundError:
        raise UserError(f"There is no {path}. Only the newest {KEPT_MAX} files are kept.") from None
    except OSError as error:
        raise UserError(f"Cannot open {path}: {error.strerror}.") from error
    except _DAMAGE as error:
        raise UserError(
            f"{path} is damaged, or is not the {SUFFIX} file of a failed test: {error}."
        ) from error


def _check_sizes(archive: ZipFile) -> None:
    """Raise ValueError if extracting the archive could take too much disk space or memory."""
    entries = archive.infolist()
    if len(entries) > ENTRIES_MAX:
        raise ValueError(f"it has more than {ENTRIES_MAX:,} entries")
    # A replica that was behind has grown to its leader's size since the limit was applied.
    if sum(each.file_size for each in entries) > 2 * BYTES_MAX:
        raise ValueError("it is too large")
    # zipfile expands bzip2 and LZMA in memory without a limit, whatever size an entry declares.
    if any(each.compress_type not in (ZIP_STORED, ZIP_DEFLATED) for each in entries):
        raise ValueError("it uses a compression other than deflate")
    parsed_bytes = 0
    for each in entries:
        name = each.filename.lower()  # some file systems ignore the case
        if name.endswith(_SMALL_FILES + _LIST_FILES):
            limit = SMALL_FILE_BYTES_MAX if name.endswith(_SMALL_FILES) else LIST_FILE_BYTES_MAX
            if each.file_size > limit:
                raise ValueError(f"its {each.filename!r:.300} has more than {limit:,} bytes")
            parsed_bytes += each.file_size
    if parsed_bytes > PARSED_BYTES_MAX:
        raise ValueError("its checkpoints and other small files are too large together")


def _check_names(archive: ZipFile, manifest: Manifest) -> None:
    """Raise ValueError for an entry that is neither the manifest nor part of a node's data."""
    nodes = {str(each.id) for each in manifest.nodes}
    for name in archive.namelist():
        parts = list(map(checked_name, name.removesuffix("/").split("/")))
        is_data = parts[0] in nodes and len(parts) <= _DEPTH_MAX
        if not is_data and name != MANIFEST:
            raise ValueError(f"its entry {name!r:.300} is not part of a node's data")


def _read_manifest(archive: ZipFile) -> Manifest:
    """Read the manifest and check that its nodes have files. Raises UserError and _DAMAGE."""
    names, path = archive.namelist(), archive.filename
    if MANIFEST not in names:
        if any(each.endswith(SUFFIX) for each in names):  # as a CI artifact is downloaded
            raise UserError(f"{path} contains {SUFFIX} files. Unzip it, and open one of them.")
        raise ValueError(f"it has no {MANIFEST}")
    if archive.getinfo(MANIFEST).file_size > MANIFEST_BYTES_MAX:
        raise ValueError(f"its {MANIFEST} is too large")
    with archive.open(MANIFEST) as file:
        fields = json.loads(file.read(MANIFEST_BYTES_MAX))  # the declared size may be false
    if fields["format"] != FORMAT:
        raise UserError(f"{path} was written by a newer kbroker. Open it with that one.")
    nodes = [
        KeptNode(int(node), kept_keys(dict(keys)), list(map(int, log_dirs)), int(metadata))
        for node, keys, log_dirs, metadata in fields["nodes"]
    ]
    if not 0 < len(nodes) == len({each.id for each in nodes}):
        raise ValueError("it lists no node, or one twice")
    if len(nodes) > NODES_MAX:
        raise ValueError(f"it lists more than {NODES_MAX} nodes")
    if not all(0 < len(each.log_dirs) <= LOG_DIRS_MAX for each in nodes):
        raise ValueError(f"a node has no log directory, or more than {LOG_DIRS_MAX}")
    # The nodes would format new directories, and the console would show an empty cluster.
    if not any(f"{each.id}/{each.metadata_dir}/meta.properties" in names for each in nodes):
        raise ValueError("the files of its nodes are missing")
    if not 0 <= (time_ms := int(fields["time_ms"])) <= _TIME_MS_MAX:
        raise ValueError("its time is out of range")
    test, report = str(fields["test"]), str(fields["report"])
    story = checked_story(fields.get("story", NO_STORY))
    ends = tuple((str(name), int(end)) for name, end in fields.get("ends", ()))
    return Manifest(test, time_ms, report, bool(fields["has_registry"]), nodes, story, ends)
