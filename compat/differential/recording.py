"""The answers of a broker, in a file: another broker is compared with them where it is not at hand.

What is kept is what was answered, before any normalisation, with what the normalisations need (the
address, the clock, ids): rules may change, and a recording stays good. The file is two lines of
JSON, each in a zstd frame. The first is:

    {"format": 2, "software": "Apache Kafka 4.4.0", "made": "2026-12-18", "seed": "3f9a01",
     "settings": {...}, "served": {"0": [0, 13], ...},
     "scenarios": {NAME: {"names": {...}, "end": "", "columns": COLUMNS}}}

The second has each scenario's column of requests. A comparison does without it, so it may be
missing. The size of the first stands in a skippable frame at the start. `columns.py` has
the columns. Format 1 is still read: one line, with "steps" instead of "columns", each of which is
[step, api, version, request, answer].

Requests and answers are fields by name, as `tree.py` makes them.
"""

import json
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

from kbroker.storage.errors import CompressionError, MissingCodec
from kbroker.storage.record.compression import Codec, compress, decompress

from .columns import pack_column, pack_steps, unpack_steps
from .normal import Names
from .peer import Entry
from .scenario_runner import Observations, Side, askable, run_all, runnable

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.common.releases.release import Release

    from .scenario_runner import Served
    from .scenarios import Scenario

FORMAT = 2
FORMATS_READ = (1, 2)
SKIPPABLE_FRAME = b"\x50\x2a\x4d\x18\x04\0\0\0"  # of 4 bytes
FOLDER = Path(__file__).parent / "recorded"
COMPRESSION_LEVEL = 19
UNPACKED_BYTES_MAX = 1 << 30
# The settings of a broker under comparison: defaults, except that groups form at once.
SETTINGS = {"node.id": "1", "group.initial.rebalance.delay.ms": "0"}


class RecordingError(Exception):
    """A file is not a recording, or this installation cannot read it."""


@dataclass
class Recording:
    """A broker's responses by scenario, and the software and settings that gave them."""

    software: str
    made: str
    seed: str
    settings: Mapping[str, str]
    served: Served
    scenarios: dict[str, Observations]

    def __str__(self) -> str:
        return f"{self.software} as recorded on {self.made} (seed {self.seed})"


def recorded(release: Release) -> Path:
    """Return the path of the recording of an Apache Kafka release."""
    return FOLDER / f"apache-kafka-{release.version}.json.zst"


def record(
    side: Side,
    scenarios: Sequence[Scenario],
    *,
    software: str,
    settings: Mapping[str, str],
    seed: str,
    at_once: int = 4,
) -> Recording:
    """Run the scenarios on a broker and return the recording."""
    versions = askable(side.served, side.served)
    chosen = runnable(scenarios, versions)
    observed = run_all(chosen, {"l": side}, versions, seed, at_once=at_once)
    return Recording(
        software,
        datetime.now(UTC).date().isoformat(),
        seed,
        settings,
        side.served,
        {scenario.name: one["l"] for scenario, one in zip(chosen, observed, strict=True)},
    )


def merged(earlier: Recording, part: Recording) -> Recording:
    """Return a recording with the scenarios of `part` added or replaced.

    Raises RecordingError if the two are of different software.
    """
    if earlier.software != part.software:
        raise RecordingError(f"the file has {earlier.software}, not {part.software}")
    return replace(earlier, made=part.made, scenarios=earlier.scenarios | part.scenarios)


def write(recording: Recording, path: Path) -> None:
    document = {
        "format": FORMAT,
        "software": recording.software,
        "made": recording.made,
        "seed": recording.seed,
        "settings": dict(recording.settings),
        "served": {key: [r.start, r.stop - 1] for key, r in sorted(recording.served.items())},
        "scenarios": {name: _packed(one) for name, one in recording.scenarios.items()},
    }
    requests = {
        name: pack_column(entry.request for entry in one.transcript)
        for name, one in recording.scenarios.items()
    }
    first, second = (
        compress(
            Codec.ZSTD, json.dumps(line, separators=(",", ":")).encode() + b"\n", COMPRESSION_LEVEL
        )
        for line in (document, requests)
    )
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(SKIPPABLE_FRAME + len(first).to_bytes(4, "little") + first + second)


def read(path: Path) -> Recording:
    """Read a recording. Raises RecordingError if it is invalid, and OSError if it is missing."""
    data = path.read_bytes()
    try:
        document, *more = (
            json.loads(decompress(Codec.ZSTD, frame, UNPACKED_BYTES_MAX)) for frame in _frames(data)
        )
        found = document["format"]
    except MissingCodec as error:
        raise RecordingError(f"cannot read {path}: {error}") from error
    except (CompressionError, ValueError, KeyError, TypeError) as error:
        raise RecordingError(f"{path} is not a recording: {error}") from error
    if found not in FORMATS_READ:
        raise RecordingError(f"{path} is of format {found}, not {FORMAT}: record it again")
    requests = more[0] if more else {}
    return Recording(
        document["software"],
        document["made"],
        document["seed"],
        document["settings"],
        {int(key): range(first, last + 1) for key, (first, last) in document["served"].items()},
        {name: _unpacked(one, requests.get(name)) for name, one in document["scenarios"].items()},
    )


def _frames(data: bytes) -> list[bytes]:
    if not data.startswith(SKIPPABLE_FRAME):
        return [data]
    start = len(SKIPPABLE_FRAME) + 4
    end = start + int.from_bytes(data[start - 4 : start], "little")
    return [data[start:end], data[end:]] if data[end:] else [data[start:end]]


def _packed(observed: Observations) -> dict[str, Any]:
    names = asdict(observed.names)
    del names["given"], names["others"]  # a recording is of one broker
    return {"names": names, "end": observed.end, "columns": pack_steps(observed.transcript)}


def _unpacked(document: Mapping[str, Any], requests: list[Any] | None) -> Observations:
    if "steps" in document:
        transcript = [Entry(*step) for step in document["steps"]]
    else:
        transcript = unpack_steps(document["columns"], requests)
    return Observations(Names(**document["names"]), transcript, document["end"])
