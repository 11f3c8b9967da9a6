"""Four correct systems, and the bug that can be planted in each of their services."""

import json
import shlex
import sys
from contextlib import nullcontext
from pathlib import Path
from typing import NamedTuple

PROGRAMS = Path(__file__).with_name("programs")
ORDER_COUNT = 12
STORE = "store-{job}/{service}"
STORING = {
    "setup": f"rm -rf {STORE} && mkdir -p {STORE}",
    "results": f"find {STORE} -name '*.row' -exec cat {{}} +",
}


class System(NamedTuple):
    topics: list[str]  # between its services
    services: dict[str, dict]  # their tables, without the command
    invariant: str | None = None


class Bug(NamedTuple):
    system: str
    service: str
    mistake: str
    scenario: str  # which exposes it
    harm: str


SYSTEMS = {
    "chain": System(
        ["placed", "paid"],
        {
            "orders": {"expect": "exactly-once"},
            "payments": {"link": {"bank": "bank"}, "env": {"BANK": "{bank}"}},
            "bank": STORING,
            "shipping": STORING,
        },
    ),
    "fan_out": System(["placed"], {"orders": {}, "billing": STORING, "loyalty": STORING}),
    "join": System(["priced", "reserved"], {"pricing": {}, "stock": {}, "shipping": STORING}),
    "saga": System(
        ["payment-requests", "shipping-requests", "replies"],
        {
            "orders": STORING,
            "payments": STORING,
            "shipping": STORING | {"link": {"orders": "orders"}, "env": {"ORDERS": "{orders}"}},
        },
        shlex.join([sys.executable, str(PROGRAMS / "saga_invariant.py")]) + " {job}",
    ),
}

BUGS = [
    Bug("chain", "orders", "skips an aborted batch", "orders:write+rejection", "lost"),
    Bug("chain", "payments", "swallows a failed call", "payments:bank.1+reset", "lost"),
    Bug("chain", "bank", "charges at each call", "payments:bank.1+lost-response", "duplicated"),
    Bug("chain", "shipping", "trusts a random id", "payments:commit+reset+sigkill", "duplicated"),
    Bug("fan_out", "orders", "commits early", "orders:commit+sigkill", "lost"),
    Bug("fan_out", "billing", "hangs after an error", "billing:commit+eviction", "stuck"),
    Bug("fan_out", "loyalty", "does not deduplicate", "orders:commit+reset+sigkill", "duplicated"),
    Bug("join", "pricing", "swallows a failed write", "pricing:write+rejection", "lost"),
    Bug("join", "stock", "commits early", "stock:commit+sigkill", "lost"),
    Bug("join", "shipping", "joins only in memory", "shipping:commit+sigkill", "lost"),
    Bug("saga", "orders", "commits early", "orders:commit+sigkill", "lost"),
    Bug("saga", "payments", "does not deduplicate", "orders:commit+reset+sigkill", "duplicated"),
    Bug("saga", "shipping", "asks for no refund", "shipping:orders.1+reset", "wrong"),
]


def program(name, faulty="", **keys):
    """Return a system for the runner, in which the service `faulty` has its bug."""
    return lambda folder: nullcontext(prepare(name, faulty, folder) | keys)


def prepare(name, faulty="", folder="."):
    """Write a system's seed to the folder, and return the keys of its options file."""
    system = SYSTEMS[name]
    lines = [{"topic": each, "partitions": 3} for each in ("checkouts", *system.topics)]
    for number in range(ORDER_COUNT):
        order = {"order": "o{{id}}", "cents": 100 + number}
        lines.append({"topic": "checkouts", "key": f"customer-{number % 6}", "value": order})
    Path(folder, "seed.jsonl").write_text("".join(f"{json.dumps(each)}\n" for each in lines))
    command = [sys.executable, str(PROGRAMS / f"{name}.py")]
    return {
        "seed": "seed.jsonl",
        "expect": "exactly-once",
        **({"invariant": system.invariant} if system.invariant else {}),
        # aiokafka's extension fails on a fetch with two formats: see docs/client-bugs.md.
        "env": {"BUG": faulty, "STORE": STORE, "AIOKAFKA_NO_EXTENSIONS": "1"},
        "services": {
            service: {"command": [*command, service], **table}
            for service, table in system.services.items()
        },
    }
