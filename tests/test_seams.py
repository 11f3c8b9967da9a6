"""The broker gets time, randomness and threads only from modules that a simulation replaces.

Dependence on set order is checked by mypy (`tests/sim/set_order.py`).
"""

import ast
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from collections.abc import Iterator

ROOT = Path(__file__).resolve().parent.parent
FOLDERS = ("kbroker", "wire", "storage", "controller")
# Nothing of these is simulated: they run once, for a person or for a test.
NOT_SIMULATED = (
    "kbroker/cli/",
    "kbroker/harness/control/",
    "kbroker/container/scripts/",
    "kbroker/container/start/",
    "kbroker/local/",
    "kbroker/services/registry/",
    "kbroker/services/web/",
    "kbroker/system/",  # the real side of the seams
    "kbroker/drills/",
    "kbroker/testing/",
    "wire/generate.py",
)
# Modules that are not deterministic, or that block outside Trio's and storage's calls.
BANNED = {"asyncio", "concurrent", "datetime", "multiprocessing", "queue", "random", "secrets"}
BANNED |= {"select", "selectors", "signal", "socket", "subprocess", "tempfile", "threading"}
BANNED |= {"time", "uuid"}
BANNED_CALLS = {"os.urandom", "os.getpid", "os.getrandom", "id"}
# The seams themselves, and what is replaced there.
SEAMS = {
    # Nonces, salts and passwords must not be predictable. Nothing is decided by their values.
    "kbroker/security/authentication/sasl/scram.py": {"secrets"},
    "kbroker/security/authentication/scram_users.py": {"secrets"},
    "kbroker/security/authentication/tls/authority.py": {"datetime"},  # two fixed dates
    "kbroker/common/clock.py": {"time"},
    "kbroker/config/parsers/listeners.py": {"socket"},  # this machine's name
    "kbroker/broker/coordinators/runtime/deadlines.py": {"id"},  # its entries have their own order
    "kbroker/broker/node/broker.py": {"random", "os.getpid"},  # the latter for kbroker.pid.file
    "kbroker/broker/server/overrides.py": {"socket"},
    "kbroker/common/temporary.py": {
        "os.urandom"
    },  # names a real directory, so it must not be predictable
    "kbroker/common/network/local_hosts.py": {"socket"},  # only for listeners on every interface
    "kbroker/common/network/transport.py": {"socket"},
    "kbroker/common/network/binding.py": {"socket"},  # for that transport
    "kbroker/common/network/reserved_port.py": {"socket"},  # likewise
    "kbroker/common/network/connection_info.py": {"socket"},  # only formats an address
    "kbroker/client/record_json/forms.py": {"datetime"},  # only parses a time
    "storage/checkpoint/leader_epoch_cache.py": {"threading"},
    "storage/log_dir/offset_checkpoints.py": {"threading"},
    # Locks, and a sleep that is replaced.
    "storage/disk/windows_open_files.py": {"threading", "time"},
    # A lock, and filling from a fixed seed.
    "storage/disk/reserved_space.py": {"threading", "random"},
}


def unseeded(tree: ast.Module) -> Iterator[tuple[int, str]]:
    """Yield the line and name of each use that a simulation could not repeat."""
    for node in ast.walk(tree):
        if isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING":
            node.body = []
    called = {id(node.func) for node in ast.walk(tree) if isinstance(node, ast.Call)}
    for node in ast.walk(tree):
        match node:
            case ast.Import(names=names):
                for each in names:
                    if each.name.partition(".")[0] in BANNED:
                        yield node.lineno, each.name
            case ast.ImportFrom(module=str(module), level=0):
                if module.partition(".")[0] in BANNED or module.startswith("trio."):
                    yield node.lineno, module
            case ast.Name() | ast.Attribute():
                name = ast.unparse(node)
                if name in BANNED_CALLS and id(node) in called:
                    yield node.lineno, name
                if name == "trio.to_thread.run_sync" and id(node) not in called:
                    yield node.lineno, name  # a stored reference would bypass the simulation


@pytest.mark.parametrize(
    ("source", "found"),
    [
        ("import time\n", ["time"]),
        ("import os, uuid\n", ["uuid"]),
        ("from random import Random\n", ["random"]),
        ("if TYPE_CHECKING:\n    from random import Random\n", []),
        ("async def f():\n    await trio.to_thread.run_sync(g)\n", []),
        ("run = trio.to_thread.run_sync\n", ["trio.to_thread.run_sync"]),
        ("from trio.to_thread import run_sync\n", ["trio.to_thread"]),
        ("x = os.urandom(3)\n", ["os.urandom"]),
        ("x = sorted(y, key=lambda z: id(z))\n", ["id"]),
        ("from .random import x\n", []),
    ],
)
def test_the_checker_finds_uses_of_real_time_and_unseeded_randomness(
    source: str, found: list[str]
) -> None:
    assert [name for _, name in unseeded(ast.parse(source))] == found


@pytest.mark.slow
def test_the_product_uses_real_time_and_randomness_only_in_its_listed_modules() -> None:
    found: dict[tuple[str, str], int] = {}
    for folder in FOLDERS:
        for path in sorted((ROOT / folder).rglob("*.py")):
            name = path.relative_to(ROOT).as_posix()
            if not name.startswith(NOT_SIMULATED) and path.resolve() == path:
                uses = unseeded(ast.parse(path.read_text("utf-8")))
                found |= {(name, what): line for line, what in uses}
    listed = {(name, what) for name, allowed in SEAMS.items() for what in allowed}
    gone = [each for each in NOT_SIMULATED if not (ROOT / each).exists()]
    stale = [*gone, *sorted(listed - found.keys())]
    assert not stale, "These have moved or are gone. Update SEAMS or NOT_SIMULATED in this test."
    assert {use: line for use, line in found.items() if use not in listed} == {}
