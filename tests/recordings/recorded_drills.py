"""The real drills from which the recordings are made.

A recipe is called with an empty folder, which must be the current one. It returns a context
manager that prepares the folder, and yields the keyword arguments of `kbroker.testing.drill`.
"""

import json
import sys
import tomllib
from collections.abc import Callable
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from pathlib import Path

from kbroker.drills import example
from tests.interop.mistakes import commands
from tests.interop.mistakes.catalogue import MISTAKES
from tests.interop.mistakes.programs import application
from tests.interop.systems.catalogue import prepare
from tests.kbroker.drills import search
from tests.kbroker.drills.samples import POST
from tests.kbroker.drills.search.store import store

Recipe = Callable[[Path], AbstractContextManager[dict]]

PATIENCE_S = 6  # a recording needs no more to show that a service is stuck
TOPICS = [{"topic": name, "partitions": 3} for name in ("orders", "invoices", "retries")]


def orders(value, count=12):
    """Return a seed of orders. `value` gives the value for an order's number."""
    records = [{"topic": "orders", "key": f"c{n % 6}", "value": value(n)} for n in range(count)]
    return TOPICS + records


WITH_IDS = orders(lambda _: '{"id": {{id}}}')
MORE_THAN_A_QUEUE = orders(lambda _: '{"id": {{id}}}', count=42)
WITH_A_RELOAD = orders(lambda n: json.dumps({"id": "o{{id}}", "reload": n == 1}), count=30)
WITHOUT_IDS = orders(lambda number: json.dumps({"id": number}))
# The order of lines can be checked only if they name their keys.
KEYS_IN_IDS = orders(lambda number: json.dumps({"id": f"c{number % 6}-{{{{id}}}}"}))
# The applications of the catalogue read an amount, and some treat a large one differently.
WITH_AMOUNTS = orders(lambda n: json.dumps({"id": "o{{id}}", "cents": 990 if n else 150_000}))
UPDATES = TOPICS + [
    {"topic": "orders", "key": f"c{n % 4}-{{{{round}}}}", "value": {"cents": 100 + n}}
    for n in range(12)
]
TWO_TOPICS = [
    {"topic": topic, "key": f"k{{{{round}}}}-{n}", "value": f"{topic}-{{{{id}}}}"}
    for topic in ("payments", "orders")
    for n in range(6)
]

IN_A_FILE = {"setup": "rm -f invoices.txt", "results": "cat invoices.txt"}
FED = {"env": {"PORT": "{port}"}, "feed": POST}
ONCE = {"expect": "exactly-once"}
EXITS = ["sh", "-c", "echo no database; exit 3"]
SLEEPS = ["sh", "-c", "echo last words; exec sleep 600"]

# Reads the orders in a group of its own. With an argument, it exits with that at the first one.
# It stores an offset only after that, so that no automatic commit lets a restart get any further.
AUDIT = """
import os, sys
from confluent_kafka import Consumer
settings = {"group.id": "audit", "auto.offset.reset": "earliest", "auto.commit.interval.ms": 20}
settings |= {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
consumer = Consumer(settings | {"heartbeat.interval.ms": 100, "enable.auto.offset.store": False})
consumer.subscribe(["orders"])
while True:
    message = consumer.poll(0.05)
    if message is not None and not message.error():
        if sys.argv[1:]:
            sys.exit(sys.argv[1])
        consumer.store_offsets(message)
"""


def program(words):
    """Return the command for a service of the search's tests, such as "billing no-flush"."""
    name, *flags = words.split()
    return [sys.executable, str(Path(search.__file__).with_name(f"{name}.py")), *flags]


def seeded(folder, lines):
    (folder / "seed.jsonl").write_text("".join(f"{json.dumps(each)}\n" for each in lines))
    return {"seed": "seed.jsonl"}


def recipe(prepared):
    """Turn a generator of arguments into a function that makes a row of the table.

    A row has the generator's subject, the scenarios with spaces between them, and further arguments
    of `drill`. The scenarios are run in that order.
    """

    @contextmanager
    def enter(subject, scenarios, options, folder):
        with contextmanager(prepared)(folder, subject, **options) as arguments:
            yield {"only": scenarios.split(), "jobs": 1, "patience": PATIENCE_S} | arguments

    return lambda subject, scenarios, **options: partial(enter, subject, scenarios, options)


@recipe
def service(folder, command, seed=WITH_IDS, **options):
    """Drill a command, or a service of the search's tests."""
    words = program(command) if isinstance(command, str) else command
    yield {"command": words, "service": True, **seeded(folder, seed), **options}


@recipe
def shop(folder, words, seed=WITH_IDS, **options):
    """Drill a service of shop.py that has its results in the database behind the link `db`."""
    with store(folder / "rows") as address:
        rows = {"links": {"db": address}, "setup": ": >rows", "results": "sed '/^at /d' rows"}
        command = program(f"shop {words}")
        yield {"command": command, "service": True, **seeded(folder, seed), **rows, **options}


@recipe
def mistake(folder, name, is_twin=False, **options):
    """Drill an application of the catalogue of mistakes, with the promises of its team."""
    found = next(each for each in MISTAKES if each.id == name)
    yield {
        "command": application(found, is_twin=is_twin),
        "service": True,
        **seeded(folder, WITH_AMOUNTS),
        "setup": commands.SETUP,
        "results": commands.RESULTS.get(found.output),
        "expect": found.expect,
        "ordered": found.ordered,
        **options,
    }


@recipe
def system(_, name, bug="", **options):
    """Drill a system of the catalogue, in which the service `bug` has its planted bug."""
    yield prepare(name, bug) | {"patience": 2 * PATIENCE_S} | options


@recipe
def beside_billing(folder, command):
    """Drill a system of a correct service, and of `audit`, which has this command."""
    services = {"billing": {"command": program("billing")}, "audit": {"command": command}}
    yield {"services": services, **seeded(folder, WITH_IDS)}


@recipe
def side_by_side(folder, command):
    """Drill a system of two services of unhurried.py, which both read the orders."""
    topics = {"billing": "invoices", "audit": "retries"}
    services = {name: {"command": [*command, "in-groups", each]} for name, each in topics.items()}
    yield {"services": services, **seeded(folder, WITH_IDS)}


@recipe
def calling_stock(folder, words):
    """Drill a service of shop.py that calls a correct one by its port, and not through a link."""
    services = {
        "orders": {"command": program(f"shop {words}"), "env": {"STOCK": "127.0.0.1:{stock.port}"}},
        "stock": {"command": program("shop early-response fixed"), "env": {"PORT": "{port}"}},
    }
    yield {"services": services, **seeded(folder, WITH_IDS)}


@recipe
def shipped(folder, which, fix=None):
    """Drill an example of `kbroker drill --example`. `fix` is a file, a text and its successor."""
    example.write_example(folder, which)
    if fix:
        name, old, new = fix
        text = (folder / name).read_text()
        assert old in text, f"{name} has changed"
        (folder / name).write_text(text.replace(old, new))
    keys = tomllib.loads((folder / example.OPTIONS_FILE).read_text())
    for table in keys.get("services", {"only": keys}).values():
        table["command"][0] = sys.executable
    del keys["budget"]
    yield keys


TOTALS = [sys.executable, str(Path(__file__).with_name("totals.py"))]
BALANCES = [sys.executable, str(Path(__file__).with_name("balances.py"))]
PAYMENTS = [sys.executable, str(Path(__file__).with_name("payments.py"))]
AIOKAFKA = [
    sys.executable,
    str(Path(__file__).parents[1] / "interop/programs/python/with_aiokafka.py"),
]
SEEKS_BACK = [sys.executable, str(Path(__file__).with_name("seeks_back.py"))]
UNHURRIED = [sys.executable, str(Path(__file__).with_name("unhurried.py"))]
TWO_GROUPS = ["sh", "-c", '"$1" -c "$0" & exec "$@"', AUDIT, *program("billing")]
CHARGES_BY_ORDER = ("payments.py", 'placed["event"]', 'placed["order"]')
CRASH = "commit+reset+sigkill"  # just before a commit is stored

RECIPES: dict[str, Recipe] = {
    # The examples
    "example": shipped(example.SERVICE, "write+lost-response commit+sigkill"),
    "example-system": shipped(example.SYSTEM, f"orders:{CRASH}"),
    "example-system-fixed": shipped(example.SYSTEM, f"orders:{CRASH}", fix=CHARGES_BY_ORDER),
    # Correct services on librdkafka
    "billing-crashes": service(
        "billing kip-848",
        f"commit+sigkill {CRASH} write+delayed+sigkill write+sigkill write+sigterm",
        ordered=True,
    ),
    "billing-bad-input": service(
        "billing kip-848",
        "fetch+denied idle+sigkill+transactions idle+tombstone idle+unreadable",
        ordered=True,
    ),
    "billing-two-instances": service(
        "billing kip-848", "write+second-instance write+freeze", ordered=True
    ),
    "transactions": service(
        "billing transactions", "commit+eviction end+reset+sigkill end+fencing", **ONCE
    ),
    "failed-insert-fixed": shop(
        "failed-insert fixed",
        "db.2+reset db.2+lost-response db.2+eviction commit+refused fetch+short",
        **ONCE,
    ),
    "dead-letter": shop("permanent-errors fixed", "db.2+status-404 db.2+poison-record"),
    "feed-fixed": service("shop early-response fixed", "write+delayed+sigkill", **FED),
    "share-group": service("share_billing", "commit+sigkill write+expired-locks"),
    # Each lease ends during the last round, whose fault excuses no repeat.
    "leased-outbox": service(
        [*UNHURRIED, "leased-outbox", "8"],
        "write+sigkill write+delayed+sigkill idle+trickle:gap=2s",
        setup="rm -f outbox.db",
    ),
    "one-group-finds-partition": service(
        [*UNHURRIED, "in-groups", "invoices", "retries"], "idle+more-partitions"
    ),
    "one-service-finds-partition": side_by_side(UNHURRIED, "idle+more-partitions"),
    "upserts": service([*BALANCES, "set"], CRASH, seed=UPDATES, ordered=True, **IN_A_FILE),
    # Faulty services on librdkafka
    "wallet": service([*BALANCES, "add"], CRASH, seed=UPDATES, **IN_A_FILE, **ONCE),
    "reads-uncommitted": service("copier transactional uncommitted", "aborted-input", **ONCE),
    "commit-first-without-ids": service(
        "billing commit-first file", "commit+sigkill", seed=WITHOUT_IDS, **IN_A_FILE
    ),
    "no-commit": service("billing no-commit", "fetch+short idle+sigterm", **ONCE),
    "exits-at-bad-record": service("billing fragile", "idle+tombstone idle+unreadable"),
    "two-groups": service(TWO_GROUPS, "eviction", **ONCE),
    "latest-after-retention": service("copier latest", "idle+retention"),
    "failed-insert": shop("failed-insert", "db.2+reset db.2+reset+sigterm db.1+reset"),
    "unchecked-dead-letter": shop("unchecked-dead-letter", "db.2+reset db.2+down+rejection"),
    "lost-coordinator": shop("lost-coordinator", "commit+move"),
    "two-epochs": service("shop two-epochs", "write+split", fail_on="warning"),
    "feed-early-response": service("shop early-response", "write+delayed+sigkill", **FED),
    "share-group-accepts-first": service("share_billing implicit accept-first", "commit+sigkill"),
    "share-group-releases": service("share_billing release", "write+rejection"),
    "quiet-topic-after-restart": service(
        "two_topics after-start payments", "idle+sigterm idle+sigterm+quiet-topic", seed=TWO_TOPICS
    ),
    "quiet-topic-late-commit": service(
        "two_topics late-commit", "idle+quiet-topic", seed=TWO_TOPICS
    ),
    "counts-in-memory": service(TOTALS, "commit.3+sigkill", seed=WITHOUT_IDS),
    "pod-name-with-invariant": service(
        [*PAYMENTS, "names-its-pod"], CRASH, invariant="true", **ONCE
    ),
    "retry-topic-reorders": shop("retry-topic fixed", "db.1+reset", seed=KEYS_IN_IDS, ordered=True),
    "library-bug": service("billing", "start.offsets+old-coordinator"),
    "library-bug-and-own-hang": service(
        "billing hangs-after-failed-commit", "offsets+old-coordinator commit+eviction"
    ),
    "unchecked-outbox": shop("unchecked-outbox", "write+rejection", results=None),
    "evicted-in-backlog": service(
        [*UNHURRIED, "blocks-its-loop"], "idle+unreadable+backlog", patience=30, **ONCE
    ),
    "skips-seen-offsets": service("copier skips-seen", "idle+recreated-input"),
    # Services on aiokafka
    "aiokafka-unfenced-owner": service(AIOKAFKA, "write+second-instance", **ONCE),
    "aiokafka-seeks-back": service(SEEKS_BACK, "write+second-instance", **ONCE),
    # The catalogue of mistakes
    "handler-not-idempotent": mistake("handler-not-idempotent", f"commit+refused {CRASH}"),
    "dual-write": mistake("dual-write", "write+lost-response write+delayed+sigkill"),
    "dual-write-fixed": mistake(
        "dual-write", "write+lost-response write+delayed+sigkill", is_twin=True
    ),
    "consumer-task-dies": mistake("consumer-task-dies", "fetch+short commit+eviction"),
    "random-group-id": mistake("random-group-id", "commit+sigterm"),
    "handler-error-swallowed": mistake("handler-error-swallowed", "write+down"),
    "commit-before-work": mistake("commit-before-work", "commit+refused commit+sigkill"),
    "reads-aborted-records": mistake("reads-aborted-records", "commit+eviction"),
    "no-rewind-after-abort": mistake("no-rewind-after-abort", "write+down"),
    # Systems
    "chain-fixed": system(
        "chain", f"orders:commit+eviction payments:bank.1+lost-response payments:{CRASH}"
    ),
    "chain-skips-aborted": system("chain", "orders:write+rejection", bug="orders"),
    "chain-swallows-failed-call": system("chain", "payments:bank.1+reset", bug="payments"),
    "chain-charges-twice": system("chain", "payments:bank.1+lost-response", bug="bank"),
    "fan-out-hangs": system("fan_out", "billing:commit+eviction", bug="billing"),
    "join-in-memory": system("join", "shipping:commit+sigkill", bug="shipping"),
    "saga-without-refund": system("saga", "shipping:orders.1+reset", bug="shipping"),
    "call-without-link": calling_stock("ignored-call", "stock:write+sigkill stock:write+sigterm"),
    # The saga is a circle, so the repeats of its services could excuse each other.
    "saga-promises-in-circle": system(
        "saga", f"orders:{CRASH}", exactly_once=["payment-requests", "shipping-requests", "replies"]
    ),
    # Baseline runs that fail
    "baseline-exits-at-start": service(EXITS, "baseline"),
    "baseline-no-results": service("billing file", "baseline"),
    "baseline-results-differ": shop("full-queue", "baseline", seed=MORE_THAN_A_QUEUE),
    "baseline-buffer-reused": service([*PAYMENTS, "reuses-a-buffer"], "baseline"),
    "baseline-three-threads": service([*PAYMENTS, "charges-in-each-thread"], "baseline", **ONCE),
    "baseline-skips-polls": service(
        [*PAYMENTS, "skips-while-reloading"], "baseline", seed=WITH_A_RELOAD
    ),
    "baseline-declines-at-random": service([*PAYMENTS, "declines-at-random"], "baseline"),
    "baseline-key-missing": mistake("key-missing", "baseline"),
    "baseline-audit-exits-at-start": beside_billing(EXITS, "baseline"),
    "baseline-audit-exits-at-record": beside_billing(
        [sys.executable, "-c", AUDIT, "last words"], "baseline"
    ),
    "baseline-audit-without-kafka": beside_billing(SLEEPS, "baseline"),
}
