"""The options with which kbroker runs an application, as a test or as a service."""

import json
import shlex
import sys

from kbroker.drills.options.declaring import option_words

from .programs import HERE, application

CUSTOMERS = ["ada", "bob", "cyd", "dan", "eve", "fay"]
ORDERS = [
    {
        "id": f"o{number:02}",
        "customer": CUSTOMERS[number % 6],
        "cents": 990 if number % 10 else 75_000,
    }
    for number in range(30)
]
SETUP = "rm -rf results results.txt ready app.db app.db-journal; mkdir results; touch results.txt"
RESULTS = {
    "file": "cat results.txt",
    "folder": "find results -name '*.json' -exec cat {} +",
    "sqlite": shlex.join([sys.executable, str(HERE / "python" / "database.py")]),
}


def as_test(mistake, folder, *, is_twin):
    """Return the options for `kbroker run` or `kbroker drill`. Their files go in the folder."""
    test = {"orders": _write_lines(folder / "orders.jsonl", ORDERS), "kind": mistake.kind}
    test |= _promises(mistake) | {"command": application(mistake, is_twin=is_twin)}
    return {
        "seed": _seed(folder, ORDERS if mistake.kind == "service" else []),
        "command": [sys.executable, str(HERE / "happy_path.py"), *words(test)],
    }


def as_service(mistake, folder, *, is_twin, orders=ORDERS):
    """Return the options for `kbroker drill`, which must run in the folder.

    Raises ValueError for a job, which reads no topic.
    """
    if mistake.kind == "job":
        raise ValueError(f"{mistake.id} is a job, and can only be run by its test")
    options = {"service": True, "seed": _seed(folder, orders), **_promises(mistake)}
    return options | {"command": application(mistake, is_twin=is_twin)}


def in_rounds(mistake, folder, *, is_twin):
    """Return the options of `as_service` with fresh ids, so that one start serves many rounds."""
    orders = [each | {"id": "o{{id}}"} for each in ORDERS]
    return as_service(mistake, folder, is_twin=is_twin, orders=orders)


def words(options):
    """Return options as the words of a command line, which ends with their command."""
    flags = {f"--{key}": value for key, value in options.items() if key != "command"}
    return [*option_words(flags)[2:], "--", *options["command"]]  # without "kbroker drill"


def _promises(mistake):
    results = {"results": RESULTS[mistake.output]} if mistake.output != "topic" else {}
    return {"setup": SETUP, "expect": mistake.expect, **results, "ordered": mistake.ordered}


def _seed(folder, orders):
    topics = [{"topic": name, "partitions": 3} for name in ("orders", "invoices")]
    records = [
        {"topic": "orders", "key": each["customer"], "value": json.dumps(each)} for each in orders
    ]
    return _write_lines(folder / "seed.jsonl", topics + records)


def _write_lines(path, entries):
    path.write_text("".join(json.dumps(each) + "\n" for each in entries))
    return str(path)
