"""The brokers that are compared: how each is prepared, and which rows it can run."""

import argparse
import os
import shlex
import shutil
import sys
from functools import partial
from pathlib import Path
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

from kbroker.compat import apache
from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.local.syncing import UNSYNCED
from kbroker.system.python import IS_JIT_TESTED, JIT_VARIABLE
from tests.bench.command_broker import CommandBroker
from tests.bench.load import output_of
from tests.bench.parts import GROUPS, PARTS
from tests.bench.rows import KFAKE, OURS, OURS_WITH_JIT, PEER
from tests.interop.foreign.environments import CACHE, go

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kbroker.compat.brokers import BrokerProcess

# A client that finds the default queue of 50 connections full waits a second before it retries.
SETTINGS = {"socket.listen.backlog.size": "4096"}
OUR_SETTINGS = SETTINGS | UNSYNCED  # as Apache Kafka, which does not sync by default
_PACKAGES = ("kbroker", "controller", "storage", "wire")
_KFAKE_PATH = "github.com/twmb/franz-go/pkg/kfake"
_KFAKE_MODULE = Path(__file__).parent / "kfake"
_ONLY_KBROKER = {"acls", "journal", "metrics", "registry", "control", "check"}
_ONLY_KBROKER |= {"libraries", "failover", "reading", "moving", "schemas"}
_SYNCING = PARTS["syncing"].groups
_ANY_BROKER = GROUPS - _ONLY_KBROKER - _SYNCING - {"tls", "handshakes", "image", "replication"}
_OF_KFAKE = frozenset(
    {"start", "idle", "create-1000", "rss", "produce", "small", "consume", "single"}
    | {"produce-50", "fetch-50", "metadata-50", "growth-partitions", "growth-connections"}
    | {"fresh-test"}
)
_WITH_JIT = frozenset({"produce-50", "fetch-50", "metadata-50", "journal"})


class Column(NamedTuple):
    """A kind of broker. `prepare` builds it, and returns its version."""

    name: str
    new: Callable[[Path], BrokerProcess]
    groups: frozenset[str]
    prepare: Callable[[], str]
    python: str = sys.executable  # of kbroker's nodes in a cluster
    environment: Mapping[str, str] = MappingProxyType({})  # which those nodes need


def apache_kafka() -> Column:
    def version() -> str:
        (jar,) = apache.libs().glob("kafka-clients-*.jar")
        java = output_of("java", "--version").split()[1]
        return f"Apache Kafka {jar.stem.removeprefix('kafka-clients-')} (Java {java})"

    groups = GROUPS - _ONLY_KBROKER - {"fresh-test"}  # nobody starts a JVM for each test
    return Column(PEER, partial(ApacheKafka, settings=SETTINGS), groups, version)


def kbroker(python: str | None = None) -> Column:
    """Describe this checkout under the running Python, or under another one."""
    interpreter = python or sys.executable
    new = partial(Kbroker, settings=OUR_SETTINGS, python=interpreter)
    prepare = partial(_compile_bytecode, interpreter)
    if python is None:
        return Column(OURS, new, GROUPS, prepare)
    version = output_of(python, "-c", "import sys; print(*sys.version_info[:2], sep='.')")
    # The fixtures' brokers run under the benchmark's own Python.
    groups = (_ANY_BROKER | _SYNCING | {"replication"}) - {"series", "fresh-test"}
    return Column(f"{OURS}-{version}", new, groups, prepare, python)


def installed_kbroker(python: str) -> Column:
    """Describe the kbroker that is installed for a Python, such as the last release."""
    environment = {"PYTHONSAFEPATH": "1"}  # or else it would import this checkout, where it runs
    new = partial(Kbroker, settings=OUR_SETTINGS, python=python, environment=environment)
    version = output_of(python, "-P", "-m", "kbroker", "--version")
    text = f"{version} ({output_of(python, '-V')})"
    return Column(version, new, _SYNCING, lambda: text, python, environment)


def kbroker_with_jit() -> Column | None:
    """Describe this checkout with CPython's JIT, if the running Python has a tested one."""
    if not (IS_JIT_TESTED and sys._jit.is_available()) or sys._jit.is_enabled():
        return None
    new = partial(Kbroker, settings=OUR_SETTINGS, environment={JIT_VARIABLE: "1"})
    return Column(OURS_WITH_JIT, new, _WITH_JIT, lambda: f"`{JIT_VARIABLE}=1` in the JIT's column")


def kfake() -> Column:
    """Describe franz-go's fake broker, which keeps its records in memory."""
    program = str(CACHE / KFAKE)

    def build() -> str:
        output_of(go(), "build", "-o", program, ".", cwd=_KFAKE_MODULE)
        module = output_of(go(), "list", "-m", _KFAKE_PATH, cwd=_KFAKE_MODULE)
        return f"{KFAKE} {module.split()[-1]}"

    new = partial(CommandBroker, name=KFAKE, command=f"{shlex.quote(program)} -port {{port}}")
    return Column(KFAKE, new, _OF_KFAKE, build)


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
    output_of(python, "-m", "compileall", "-q", *_PACKAGES)
    setting = f", {JIT_VARIABLE}={os.environ[JIT_VARIABLE]}" if JIT_VARIABLE in os.environ else ""
    return f"{output_of(python, '-m', 'kbroker', '--version')} ({output_of(python, '-V')}{setting})"
