"""The brokers that are compared: how each is prepared, and which rows it can run."""

from __future__ import annotations

import argparse
import shlex
import shutil
import subprocess
import sys
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from kbroker.compat import apache
from kbroker.compat.brokers import REPOSITORY, ApacheKafka, CommandBroker, Kbroker
from tests.bench.rows import GROUPS, KFAKE, OURS, PEER
from tests.interop.foreign.environments import CACHE, go

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import BrokerProcess

# A client that finds the default queue of 50 connections full waits a second before it retries.
SETTINGS = {"socket.listen.backlog.size": "4096"}
_PACKAGES = ("kbroker", "controller", "storage", "wire")
_KFAKE_MODULE = Path(__file__).parent / "kfake"
_ALL = frozenset(GROUPS)
_ONLY_KBROKER = {"acls", "metrics", "console", "registry", "control", "check", "secure-fixture"}
_START_ANOTHER_BROKER = {"tls", "handshakes"}
_NEED_A_DISK = {"growth-log", "start-10k", "start-ids", "cold", "cleaning"}
_KFAKE_FAILS = {"group-100"}  # its members do not get the same leader
_ANY_BROKER = _ALL - _ONLY_KBROKER - _START_ANOTHER_BROKER


class Column(NamedTuple):
    """A kind of broker. `prepare` builds it, and returns its version."""

    name: str
    new: Callable[[Path], BrokerProcess]
    groups: frozenset[str]
    prepare: Callable[[], str]


def apache_kafka() -> Column:
    def version() -> str:
        (jar,) = apache.libs().glob("kafka-clients-*.jar")
        java = _output("java", "--version").splitlines()[0]
        return f"Apache Kafka {jar.stem.removeprefix('kafka-clients-')}, {java}"

    groups = _ALL - _ONLY_KBROKER - {"fresh-test"}  # nobody starts a JVM for each test
    return Column(PEER, partial(ApacheKafka, settings=SETTINGS), groups, version)


def kbroker(python: str | None = None) -> Column:
    """Describe this checkout under the running Python, or under another one."""
    interpreter = python or sys.executable
    new = partial(Kbroker, settings=SETTINGS, python=interpreter)
    prepare = partial(_compile_bytecode, interpreter)
    if python is None:
        return Column(OURS, new, _ALL, prepare)
    version = _output(python, "-c", "import sys; print(*sys.version_info[:2], sep='.')")
    # Part of consumer-group, and the fixtures' brokers, run under the benchmark's own Python.
    groups = _ANY_BROKER - {"consumer-group", "series", "fresh-test"}
    return Column(f"{OURS}-{version}", new, groups, prepare)


def kfake() -> Column:
    """Describe franz-go's fake broker, which keeps its records in memory."""
    program = str(CACHE / KFAKE)

    def build() -> str:
        _output(go(), "build", "-o", program, ".", cwd=_KFAKE_MODULE)
        module = _output(
            go(), "list", "-m", "github.com/twmb/franz-go/pkg/kfake", cwd=_KFAKE_MODULE
        )
        return f"{module}, {_output(go(), 'env', 'GOVERSION')}"

    new = partial(CommandBroker, name=KFAKE, command=f"{shlex.quote(program)} -port {{port}}")
    return Column(KFAKE, new, _ANY_BROKER - _NEED_A_DISK - _KFAKE_FAILS, build)


def command(option: str) -> Column:
    """Describe the broker of a NAME=COMMAND option."""
    name, _, line = option.partition("=")
    return Column(name, partial(CommandBroker, name=name, command=line), _ANY_BROKER, lambda: line)


def python_path(text: str) -> str:
    """Convert an option to an absolute path. Raises ArgumentTypeError if it is no program."""
    found = shutil.which(text)
    if found is None:
        raise argparse.ArgumentTypeError(f"{text} is not a program")
    return str(Path(found).absolute())  # resolving links would leave its virtual environment


def _compile_bytecode(python: str) -> str:
    """Compile kbroker as pip does, despite PYTHONDONTWRITEBYTECODE. Return the versions."""
    _output(python, "-m", "compileall", "-q", *_PACKAGES)
    version = _output(python, "-m", "kbroker", "--version")
    if (REPOSITORY / ".git").exists():
        version += f" at {_output('git', 'describe', '--always', '--dirty')}"
    return f"{version}, {_output(python, '-VV')}"


def _output(*arguments: str, cwd: Path = REPOSITORY) -> str:
    return subprocess.check_output(arguments, cwd=cwd, text=True).strip()
