"""--detach: starts a child for the service, and copies its output up to the `ready:` line."""

import os
import signal
import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.cli.shared.streams.standard_streams import OutputError
from kbroker.common.inputs import UserError
from kbroker.harness.control.link import plain_nursery
from kbroker.local.children import ProcessLog, describe_ending
from kbroker.local.interpreter import DETACHED_VARIABLE, kbroker_command
from kbroker.local.pid_file import check_unowned
from kbroker.local.stop_signals import receiving_stop_signals
from kbroker.storage.log_dir.directory_contents import LOG_FILE_NAME
from kbroker.system.children import start_detached
from kbroker.system.processes import STOP_SIGNALS, send_signal

if TYPE_CHECKING:
    from collections.abc import Sequence

_READY: Final = "ready:"
_ERROR: Final = "kbroker: "


def detach(words: Sequence[str], directory: str) -> bool:
    """Return False once the child is ready, and True in the child if that is a fork.

    Otherwise the child runs `words` again, with DETACHED_VARIABLE. Raises UserError.
    """
    check_unowned(directory)
    environment = {**os.environ, DETACHED_VARIABLE: directory}
    try:
        log = ProcessLog(f"{directory}/{LOG_FILE_NAME}")
        child = start_detached(kbroker_command(*words), environment, log.fd)
    except OSError as error:
        raise UserError(f"Cannot start in {directory}: {error.strerror}.") from error
    if child is None:
        return True
    os.close(log.fd)
    # A start that is interrupted must not leave a process behind.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        if trio.run(_until_signal, child.output):
            for warning in log.warnings():  # nobody reads the log of a start that succeeds
                print(warning, file=sys.stderr)
            return False
    except KeyboardInterrupt, OutputError:
        with suppress(ProcessLookupError):
            send_signal(child.pid, signal.SIGTERM)
        child.wait()
        raise
    ending = describe_ending(child.wait())
    line = log.last_line()
    if line.startswith(_ERROR):
        raise UserError(line.removeprefix(_ERROR))
    raise UserError(f"The process {ending} before it was ready. Its last log line: {line}")


async def _until_signal(reader: int) -> bool:
    """Run `_copy_until_ready`. A stop signal raises KeyboardInterrupt; further ones are ignored."""

    async def interrupt() -> None:
        await anext(signals)
        raise KeyboardInterrupt

    with receiving_stop_signals(*STOP_SIGNALS) as signals:
        async with plain_nursery() as nursery:
            nursery.start_soon(interrupt)
            is_ready = await trio.to_thread.run_sync(
                _copy_until_ready, reader, abandon_on_cancel=True
            )
            nursery.cancel_scope.cancel()
    return is_ready


def _copy_until_ready(reader: int) -> bool:
    """Print the child's output. Return False if it ends without the `ready:` line."""
    encoding = sys.stdout.encoding
    if encoding in ("utf-16", "utf-32"):  # Python writes no byte order mark to a pipe
        encoding += "-le" if sys.byteorder == "little" else "-be"
    with open(reader, encoding=encoding, errors="replace") as lines:
        for line in lines:
            print(line, end="", flush=True)
            if line.startswith(_READY):
                return True
    return False
