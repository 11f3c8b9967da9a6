"""Runs Apache Kafka's tools, most of them in one JVM, so that their classes are loaded once."""

import atexit
import base64
import functools
import subprocess
import tempfile
import threading
from pathlib import Path

from kbroker.compat import apache
from kbroker.compat.line_process import LineProcess

SOURCE = Path(__file__).parent / "clients" / "java" / "Tools.java"
# These tools read no input and leave no threads behind, so they can share one JVM.
_SHARING = frozenset(
    (
        *("acls", "client-metrics", "cluster", "configs", "consumer-groups", "delete-records"),
        *("dump-log", "features", "get-offsets", "groups", "leader-election", "log-dirs"),
        *("metadata-quorum", "reassign-partitions", "share-groups", "streams-groups", "topics"),
        "transactions",
    )
)


def run_tool(
    name: str,
    *args: str,
    timeout_s: float = 120,
    stdin: str | None = None,
    version: str | None = None,
) -> str:
    """Run a tool and return its standard output and standard error.

    Raises ToolError if it fails, with both in the message.
    """
    if name in _SHARING and stdin is None and version is None and "".join(args).isprintable():
        return shared().run(name, *args, timeout_s=timeout_s)
    command = apache.tool_command(name, *args, flags=apache.SHORT_RUN, version=version)
    done = subprocess.run(
        command, input=stdin, capture_output=True, text=True, timeout=timeout_s, check=False
    )
    output = done.stdout + done.stderr
    if done.returncode:
        raise apache.ToolError(f"{name} {' '.join(args)} ended with {done.returncode}:\n{output}")
    return output


class ToolProcess(LineProcess):
    """A JVM that runs one tool at a time. `classes` holds the compiled Tools.java."""

    def __init__(self, classes: Path) -> None:
        super().__init__(apache.java_command("Tools", flags=apache.SHORT_RUN, classes=classes))
        self._lock = threading.Lock()

    def run(self, name: str, *args: str, timeout_s: float = 300) -> str:
        """Run a tool and return its output. No argument may contain a tab or a line end.

        Raises ToolError if the tool fails or takes longer than `timeout_s`.
        """
        status, output = self._ask((), name, args, timeout_s)
        if status:
            raise apache.ToolError(f"{name} {' '.join(args)} ended with {status}:\n{output}")
        return output

    def result(self, name: str, *args: str, stdin: str = "") -> tuple[int, str]:
        """Run a tool and return its exit status and its standard output alone."""
        return self._ask(("<" + base64.b64encode(stdin.encode()).decode(),), name, args, 300)

    def _ask(
        self, first: tuple[str, ...], name: str, args: tuple[str, ...], timeout_s: float
    ) -> tuple[int, str]:
        words = (*first, apache.main_class(name, apache.libs()), *args)
        with self._lock:
            watchdog = threading.Timer(timeout_s, self._process.kill)
            watchdog.start()
            try:
                answer = self.ask_line("\t".join(words))
            finally:
                watchdog.cancel()
        if not answer:
            shared.cache_clear()
            raise apache.ToolError(f"{name} {' '.join(args)} timed out or ended the JVM")
        status, _, said = answer.strip().partition(" ")
        return int(status), base64.b64decode(said).decode()


@functools.cache
def shared() -> ToolProcess:
    """Return the JVM of this process, which starts on first use and ends at exit."""
    folder = tempfile.TemporaryDirectory(prefix="compat-tools-")
    atexit.register(folder.cleanup)
    process = ToolProcess(apache.compile_java([SOURCE], Path(folder.name)))
    atexit.register(process.__exit__, None, None, None)
    return process
