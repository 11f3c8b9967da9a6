"""Lists the ways in which a baseline run fails, and what a user does to follow each advice."""

import shlex
import sys
from pathlib import Path
from typing import NamedTuple

INVOICER = [sys.executable, str(Path(__file__).with_name("invoicer.py"))]
WEB = {"command": [sys.executable, "-m", "http.server", "--bind", "127.0.0.1", "{port}"]}
SHELL = shlex.join(INVOICER)


class Failure(NamedTuple):
    """Holds arguments of `drill`, the invoicer's `way`, and a variant of the `seed`."""

    arguments: dict
    remedies: dict[str, dict]  # by the words of the advice, the arguments that following it changes


def service(way="copy", *, before="", **table):
    return {"command": ["sh", "-c", f"{before}\nexec {SHELL} {way}"], **table}


def system(**table):
    """Return two services in a chain, of which the second has this table."""
    env = {"INPUT": "invoices", "OUTPUT": "mails", **table.pop("env", {})}
    return {"services": {"billing": service(), "mail": service(env=env, **table)}}


def calling(address, **links):
    """Return a system in which billing calls a web server at `address`."""
    billing = service("call", env={"SERVER": address}, link=links)
    mail = service("call", env={"SERVER": "{api}", "OUTPUT": "mails"}, link={"api": "web"})
    return {"services": {"web": WEB, "billing": billing, "mail": mail}}


def without_mail(arguments):
    return {"services": {k: each for k, each in arguments["services"].items() if k != "mail"}}


CHECK_IDS = (
    "if it merges records, list their ids in each result, and check with --invariant that no id of "
    "the input is missing"
)
INVARIANT = """
ids() { kbroker consume $1 --until-end | grep -oE 'o[0-9]{9}'; }
! { ids orders | sort -u; ids invoices; ids invoices; } | sort | uniq -u | grep .
"""
COPY, COMPACT, PATIENT = {"way": "copy"}, {"seed": "compacted"}, {"patience": 60}
IMPATIENT, ONCE, ORDERED = {"patience": 6}, {"expect": "exactly-once"}, {"ordered": True}
SLOW = {"env": {"PERIOD_S": "15"}, **IMPATIENT}
IN_TABLE = {"env": {"OUTPUT": ""}, "results": "cat invoices"}
UNCLEARED = {"setup": "touch invoices", "seed": "without ids"}
CLEAR = {
    "make sure that --setup removes the results and the state of the run before": {
        "setup": ": > invoices; : > seen"
    }
}
# The file `ready` stands for whatever the service's output asks for.
NEEDS_FILE = "test -e ready || { echo ready is missing; exit 1; }"

FAILURES = {
    "sampler": Failure({"way": "sample"}, {"handle every polled record before its commit": COPY}),
    "debouncer": Failure(
        {"way": "debounce"},
        {
            "If only the last one of each key counts, give its topic "
            "cleanup.policy=compact in the seed": COMPACT
        },
    ),
    "slow outbox": Failure(
        {"way": "half_late", "env": {"PERIOD_S": "25"}, **IMPATIENT},
        {"If results are only late, raise --patience": {"patience": 30}},
    ),
    "batcher": Failure({"way": "batch"}, {CHECK_IDS: {"invariant": INVARIANT}}),
    "windowed count": Failure(
        {"way": "count"}, {CHECK_IDS: {"way": "count_with_ids", "invariant": INVARIANT}}
    ),
    "running total": Failure(
        {"way": "total"},
        {
            "If each result replaces the one before of its key, give its topic "
            "cleanup.policy=compact "
            "in the seed": COMPACT
        },
    ),
    "more results at first": Failure({"way": "welcome", **UNCLEARED}, CLEAR),
    "other outcomes by load": Failure(
        {"way": "decline_by_load"},
        {
            "if a record may rightly have another outcome, state what must always hold with "
            "--invariant": {"invariant": "test -s invoices"}
        },
    ),
    "other outcomes by state": Failure({"way": "decline_known", **UNCLEARED}, CLEAR),
    "only old lines": Failure({"way": "only_new", **IN_TABLE, **UNCLEARED}, CLEAR),
    "some old lines": Failure({"way": "only_new_or_cheap", **IN_TABLE, **UNCLEARED}, CLEAR),
    "random results": Failure(
        {"way": "receipt", "seed": "without ids", **IN_TABLE},
        {"put {{id}} into the seed where it reaches the results": {"seed": "usual"}},
    ),
    "random identity": Failure(
        {"way": "stamp", "seed": "without ids", "identify": ["stamp"]},
        {"name another field with --identify": {"identify": ["id"]}},
    ),
    "unknown field": Failure(
        {"identify": ["number"]},
        {
            "name a member of the JSON value": {"identify": ["id"]},
            "key or value": {"identify": ["key", "value"]},
            "the number of a column": {
                "identify": ["2"],
                **IN_TABLE,
                "results": "tr -d '{}' < invoices",
            },
        },
    ),
    "first poll skipped": Failure(
        {"way": "skip_first"},
        {"handle the records of every poll, even of one that only waits for the assignment": COPY},
    ),
    "reused buffer": Failure(
        {"way": "reuse_buffer"}, {"give each result its own copy of the record's data": COPY}
    ),
    "copies": Failure(
        {"way": "twice", **ONCE},
        {
            "give each record to one handler": COPY,
            "If the copies are intended, show what each is for in its key, its value or a "
            "column of "
            "--results. A generated id would only hide duplicates": {"way": "twice_with_purpose"},
        },
    ),
    "periodic copies": Failure(
        {"way": "repeat_later", "only": [f"idle+{e}" for e in ("gzip", "snappy", "lz4", "zstd")]},
        {
            "look at what it does periodically, such as a seek, a new consumer or a flush": COPY,
            "If it is meant to write results again, declare their topic as compacted in "
            "the seed": COMPACT,
        },
    ),
    "missing invariant": Failure(
        {"invariant": "./check"}, {"correct that command": {"invariant": "test -s invoices"}}
    ),
    "inverted invariant": Failure(
        {"invariant": "grep null invoices"},
        {
            "make its command exit with status 0 if all is well": {
                "invariant": "! grep null invoices"
            }
        },
    ),
    "failing results": Failure(
        {"results": "cat bills"},
        {"make it print one line for each result, and exit with status 0": IN_TABLE},
    ),
    "results elsewhere": Failure(
        {"env": {"OUTPUT": ""}},
        {
            "if its results are elsewhere, give --results a command that prints them, such as a "
            "query of its database": IN_TABLE
        },
    ),
    "empty results": Failure({**IN_TABLE, "results": "true"}, {"check --results": IN_TABLE}),
    "ignored seed": Failure(
        {"way": "only_with_cents", "seed": "in euros", **IN_TABLE},
        {"that the seed has the format that the service reads": {"seed": "usual"}},
    ),
    "unreadable seed": Failure(
        {"way": "add_tax", "seed": "in euros"},
        {"see its output, check that the seed has the format that it reads": {"seed": "usual"}},
    ),
    "slow work": Failure(
        {"way": "pause", **SLOW}, {"If results are only late, raise --patience": PATIENT}
    ),
    "slow start of a fed service": Failure(
        {
            "services": {
                "billing": service(
                    "call", before="sleep 40", env={"SERVER": "{db}"}, link={"db": "web"}
                ),
                "web": WEB,
            },
            "feed": "kbroker produce orders",
            "seed": "short",
            **IMPATIENT,
        },
        {"raise --patience": PATIENT},
    ),
    "slow second round": Failure({"way": "leave_group", **SLOW}, {"raise --patience": PATIENT}),
    "left its group": Failure(
        {"way": "leave_group", "env": {"PERIOD_S": "30"}, "patience": 15},
        {
            "see its output, keep polling, and exit the process if the loop ends": COPY,
            "if it is only slow, raise --patience": PATIENT,
        },
    ),
    "heartbeats": Failure(
        {"way": "heartbeat"},
        {
            "if it writes by a timer or reads its own output in a circle, turn that off for the "
            "drills": COPY,
            "leave that topic out with --ignore": {"ignore": ["heartbeats"]},
        },
    ),
    "late consumer": Failure(
        {"way": "audit"},
        {
            "start that consumer before the service takes input": {"env": {"AUDIT_S": "0"}},
            "at the earliest offset": {"env": {"RESET": "earliest"}},
        },
    ),
    "slow consumer": Failure(
        {"way": "audit", "env": {"AUDIT_S": "30"}, **IMPATIENT}, {"raise --patience": PATIENT}
    ),
    "larger topic": Failure(
        {"seed": "with prices"}, {"name its input with --input": {"inputs": ["orders"]}}
    ),
    "other topic": Failure(
        {"env": {"INPUT": "missing"}},
        {"make it connect to KAFKA_BOOTSTRAP_SERVERS and read that topic": {"env": {}}},
    ),
    "slow start": Failure(service(before="sleep 10") | IMPATIENT, {"raise --patience": PATIENT}),
    "ends at once": Failure(
        {"command": ["true"]},
        {"give a command that keeps running, and stays in the foreground": service()},
    ),
    "cannot start": Failure(
        service(before=NEEDS_FILE),
        {
            "see its output, and try its command with `kbroker run -- COMMAND`": {
                "setup": "touch ready"
            }
        },
    ),
    "one service exits": Failure(
        system(way="add_tax") | {"seed": "in euros"}, {"see its output": {"seed": "usual"}}
    ),
    "silent service": Failure(
        system(before="sleep 25"),
        {
            "make it connect to its own KAFKA_BOOTSTRAP_SERVERS": system(),
            "raise --patience": PATIENT,
        },
    ),
    "service without a link": Failure(
        without_mail(calling("127.0.0.1:{web.port}")),
        {
            "If it only responds to other services, give them a link to it": without_mail(
                calling("{web}", web="web")
            )
        },
    ),
    "unused link": Failure(
        without_mail(calling("127.0.0.1:{web.port}", db="web")),
        {
            "Give it the link's address in place of the server's": without_mail(
                calling("{db}", db="web")
            )
        },
    ),
    "placeholder": Failure(
        service(before="test {job} = 1 || exit 1"),
        {"add any --env, such as 'JOB={job}'": {"env": {"JOB": "{job}"}}},
    ),
    "braces as text": Failure(
        service(before=f"echo {{job}}; {NEEDS_FILE}"),
        {"If {job} is meant as text": {"setup": "touch ready"}},
    ),
    "service as placeholder": Failure(
        calling("{web}"),
        {
            "write localhost:{web.port}": calling("localhost:{web.port}"),
            "give billing a link to web": calling("{web}", web="web"),
        },
    ),
    "link of another": Failure(
        calling("{api}"), {"give billing the link api too": calling("{api}", api="web")}
    ),
    "misspelled service": Failure(
        calling("127.0.0.1:{wep.port}"), {"check the name": calling("127.0.0.1:{web.port}")}
    ),
    "promise of no topic": Failure(
        {"exactly_once": ["bills"]},
        {"name a topic that a service writes": {"exactly_once": ["invoices"]}},
    ),
    "promise without results": Failure(
        system(env={"OUTPUT": ""}, **ONCE),
        {
            "give the last service a command for its results": system(
                env={"OUTPUT": "", "TABLE": "mails"}, results="cat mails", **ONCE
            )
        },
    ),
    "chain without an end": Failure(
        system(env={"OUTPUT": ""}) | ONCE,
        {
            "give the last service a command for its results": system(
                env={"OUTPUT": "", "TABLE": "mails"}, results="cat mails"
            ),
            "name a topic with --exactly-once": {"exactly_once": ["invoices"]},
        },
    ),
    "hidden duplicates": Failure(
        {"identify": ["key"], **COMPACT, **ONCE},
        {
            "compare results that show each record": {"identify": [], "seed": "usual"},
            "leave that check to --invariant and do not expect exactly-once": {
                "expect": "at-least-once",
                "invariant": "! sort invoices | uniq -d | grep .",
            },
        },
    ),
    "no order to check": Failure(
        {"seed": "unique keys", **IN_TABLE, **ORDERED},
        {
            "give the seed several records of one key, and show that key in their "
            "results; --results "
            "must print its lines in the order in which they were stored": {"seed": "usual"},
            "leave out --ordered": {"ordered": False},
        },
    ),
    "no key": Failure(
        {"way": "without_key", **ORDERED},
        {"give each record the key whose order matters, such as that of its input": COPY},
    ),
    "own partitions": Failure(
        {"way": "spread", **ORDERED},
        {
            "give each record the key of its input, and let the producer choose the "
            "partition by it": COPY,
            "leave out --ordered": {"ordered": False},
            "that topic with --ignore": {"ignore": ["retries"]},
        },
    ),
    "out of order": Failure(
        {"way": "last_first", **ORDERED}, {"handle the records of a key one after another": COPY}
    ),
}
