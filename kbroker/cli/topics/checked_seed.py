"""Checks a whole seed for `kbroker topics load`, and keeps its entries in a temporary file."""

import pickle
import shutil
import sys
from argparse import Namespace
from contextlib import ExitStack, contextmanager
from operator import itemgetter
from tempfile import SpooledTemporaryFile
from typing import IO, TYPE_CHECKING

from kbroker.cli.shared.records.held import HELD_IN_MEMORY_BYTES, Held
from kbroker.cli.shared.streams.line_input import READ_BYTES, LineSplitter
from kbroker.cli.shared.streams.progress import meter
from kbroker.cli.shared.streams.text_input import Transcoder
from kbroker.client.record_json.forms import GivenRecord
from kbroker.client.records.needs import Needs
from kbroker.common.inputs import UserError
from kbroker.harness.control.batches import Batch
from kbroker.harness.control.entries import Gap, Transaction
from kbroker.harness.control.seed import SeedReader, seed_input

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.cli.shared.streams.progress import Meter
    from kbroker.client.record_json.forms import SchemaContext
    from kbroker.client.record_json.input import Chunk
    from kbroker.harness.control.seed import Run
    from kbroker.storage.record.scanner import New

    type Part = list[New] | Transaction


class Spool:
    """The entries of a seed, and what each topic needs for them. Raises UserError."""

    def __init__(self, stack: ExitStack) -> None:
        self.needs: dict[str, Needs] = {}
        self.has_unencoded = False
        self._held: Held[tuple[str, list[New] | bytes]] = Held("Set TMPDIR to a larger disk.")
        stack.callback(self._held.close)

    @property
    def record_count(self) -> int:
        return sum(each.record_count for each in self.needs.values())

    def add(self, topic: str, part: Part) -> None:
        records = part.records if isinstance(part, Transaction) else part
        has_unencoded = any(map(itemgetter(5), records))
        self.has_unencoded |= has_unencoded
        # Only these need pickle, which takes twice as long. A slice of a record is a plain tuple.
        has_classes = has_unencoded or isinstance(part, Transaction)
        content = pickle.dumps(part) if has_classes else [each[:] for each in records]
        needs = self.needs.setdefault(topic, Needs())
        needs.add(records, self._held.add((topic, content)))
        if isinstance(part, Transaction) and not records:
            needs.partition_count = max(needs.partition_count, part.partition + 1)

    def parts(self) -> Iterator[tuple[str, Part]]:
        for topic, content in self._held.chunks():
            # The file has no name, and only `add` writes it.
            yield topic, pickle.loads(content) if isinstance(content, bytes) else content


def check_seed(path: str | None, stack: ExitStack) -> tuple[SeedReader, Spool]:
    """Read a file, or standard input if `path` is None. Blocks. Raises UserError."""
    with _explained("Standard input" if path is None else f"The seed {path}"):
        file: IO[bytes] = sys.stdin.buffer
        if path is not None:
            file = stack.enter_context(open(path, "rb"))  # noqa: SIM115
        if not file.seekable():
            pipe, file = file, stack.enter_context(SpooledTemporaryFile(HELD_IN_MEMORY_BYTES))  # noqa: SIM115
            shutil.copyfileobj(pipe, file)
            file.seek(0)
        start = file.tell()
        with meter("check", file.seek(0, 2), other_is_terminal=False) as progress:
            seed = SeedReader(has_registry=True)
            file.seek(start)
            if (spool := _read(seed, seed, file, path, Spool(stack), progress)) is None:
                file.seek(start)
                spool = _read(
                    SeedReader(has_registry=True), seed, file, path, Spool(stack), progress
                )
    assert spool is not None, "the second pass knows every line"
    return seed, spool


def _read(
    lines: SeedReader,
    seed: SeedReader,
    file: IO[bytes],
    path: str | None,
    spool: Spool,
    progress: Meter,
) -> Spool | None:
    """Fill `spool` with the entries that `seed` parses, while `lines` reads the other lines.

    Returns None if a line has changed the meaning of entries above it.
    """
    contexts: dict[str, SchemaContext] = {}
    failure: UserError | None = None
    waiting: dict[str, list[Part]] = {}  # since topics may alternate from line to line
    position = file.tell()
    for run in lines.runs(path or "", _chunks(file, path)):
        if run.topic not in contexts:
            contexts[run.topic] = seed.context(run.topic)
        if failure is not None:
            continue
        if position != file.tell():
            _move(waiting, spool)
            position = file.tell()
            progress.update(position, spool.record_count, position)
        try:
            _add(seed, run, waiting.setdefault(run.topic, []))
        except UserError as error:
            failure = error
    if any(seed.context(topic) != context for topic, context in contexts.items()):
        return None
    if failure is not None:
        raise failure
    _move(waiting, spool)
    return spool


def _add(seed: SeedReader, run: Run, parts: list[Part]) -> None:
    """Parse a run, and join its records to those before them."""
    index = run.start
    for each in seed.parsed(run):
        if isinstance(each, Gap | Batch):
            raise UserError(
                f"{run.chunk.where(index)}: no producer can write a gap or a chosen batch. Remove "
                "the line, or start a broker with --seed."
            )
        part: Part = [each] if isinstance(each, GivenRecord) else each
        index += len(part) if isinstance(part, list) else 1
        if isinstance(part, list) and parts and isinstance(parts[-1], list):
            parts[-1] += part
        else:
            parts.append(part)


def _move(waiting: dict[str, list[Part]], spool: Spool) -> None:
    for topic, parts in waiting.items():
        for part in parts:
            spool.add(topic, part)
    waiting.clear()


def _chunks(file: IO[bytes], path: str | None) -> Iterator[Chunk]:
    name = path or "on standard input"
    objects, transcoder = seed_input(name), Transcoder(None)
    splitter = LineSplitter(Namespace(binary=True, file=None))
    content = None
    while content != b"":
        content = file.read(READ_BYTES)
        try:
            converted = transcoder.convert(content)
        except UserError as error:  # its advice is for `produce`
            raise UserError(f"The seed {name} is not valid text. Save it as UTF-8.") from error
        if converted:
            yield from objects.read(splitter.lines(converted))
    yield from objects.read(splitter.lines(b""))
    objects.finish()


@contextmanager
def _explained(what: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise UserError(f"{what}: {error.strerror}.") from error
