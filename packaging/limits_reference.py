"""Renders the tables of limits in the user pages, from the constants that set the limits."""

import re
from pathlib import Path

from kbroker.broker.node import strictness
from kbroker.broker.server import address_quotas, tls
from kbroker.client.record_json.input import VALUE_CHARACTERS_MAX
from kbroker.common import descriptors
from kbroker.common.text import count_text
from kbroker.common.text_files import FILE_BYTES_MAX
from kbroker.controller.quota_entities import ACCOUNT_NAME_LENGTH_MAX, ACCOUNTS_MAX
from kbroker.controller.state.assignments import RECORDS_A_REQUEST_MAX
from kbroker.drills import sandbox, timeline
from kbroker.drills.events import log
from kbroker.drills.faults import fault
from kbroker.drills.faults.definitions import loads
from kbroker.drills.judge.explain import findings
from kbroker.drills.links import relay
from kbroker.drills.plan import planning, ranking, waiting
from kbroker.drills.reports import page, text
from kbroker.drills.run.context import load, processes
from kbroker.drills.run.results import results_command
from kbroker.drills.run.services import supervisor
from kbroker.drills.run.system import feeding, progress, system_start
from kbroker.drills.search import suspicions
from kbroker.drills.suite import command, plans, runs
from kbroker.harness.control import journal, rules
from kbroker.harness.control.chaos import cautions, director
from kbroker.harness.control.entry_parsing import GAP_MAX, SKIPPED_MAX
from kbroker.harness.control.operations import clock, parameters, records, state
from kbroker.security.authentication import settings
from kbroker.security.authentication.sasl import endpoint, exchange, signed_tokens
from kbroker.security.authentication.tls import contexts, trust
from kbroker.security.authorization import authorizer
from kbroker.services.registry import formats, schema
from kbroker.services.registry.api import app, call
from kbroker.services.registry.formats.protobuf import parser as protobuf_parser
from kbroker.services.web import connection, connection_quota, control, guards
from kbroker.services.web.console import held_back, lag, rows, scan
from kbroker.services.web.console.app import CALL_TIMEOUT_S
from kbroker.testing.kafka import START_TIMEOUT_S

_PREFIXES = {"Gi": 1 << 30, "Mi": 1 << 20, "Ki": 1 << 10}
_PERIODS_S = {"year": 365 * 86_400, "hour": 3600}


def tables() -> dict[tuple[str, str], str]:
    """Return the tables by the names of their pages and markers."""
    places = {
        ("internals/checker.md", "chaos limits"): _chaos(),
        ("internals/checker.md", "report limits"): _drill_reports(),
        ("configuration.md", "limits"): _http(),
        ("console.md", "limits"): _console(),
        ("control.md", "limits"): _control(),
        ("drill-reference.md", "limits"): _drills(),
        ("internals/fidelity.md", "limits"): _security_internals(),
        ("registry.md", "limits"): _registry(),
        ("security.md", "limits"): _security(),
    }
    return {place: _table(limits) for place, limits in places.items()}


def _chaos() -> dict[str, str]:
    return {
        "`commands`": f"the first {rules.RULES_MAX:,} hits",
        "topics that a strict node is creating automatically": (
            f"{strictness.CREATING_MAX:,} at a time; a further request waits for its topics and "
            "gets them"
        ),
        "pairs of an API and a topic or group": f"{director.SERIES_MAX:,}; later ones are not hit",
        "clients, topics and partitions that chaos keeps track of": (
            f"{cautions.NOTES_MAX:,}; after that there are no evictions, moves or disconnects"
        ),
    }


def _drill_reports() -> dict[str, str]:
    output_bytes = _shared(command.OUTPUT_BYTES_MAX, supervisor.OUTPUT_BYTES_MAX)
    return {
        "errors and faults shown for a drill": (
            f"{_shared(text.FINDINGS_MAX, text.FAULTS_MAX):,} of each in the terminal, and "
            f"{page.LIST_MAX:,} in the HTML report"
        ),
        "lines of output shown for a drill": (
            f"{text.OUTPUT_LINES_MAX:,} in the terminal, and {page.OUTPUT_LINES_MAX:,} in the HTML "
            "report"
        ),
        "results that a finding lists": (
            f"{_shared(text.RESULTS_MAX, page.RESULTS_MAX):,} in the terminal and the HTML report, "
            f"and {findings.RESULTS_MAX:,} in JSON"
        ),
        "timeline": (
            f"{timeline.MOMENTS_MAX:,} moments: the first {timeline.AFTER_MAX:,}, and "
            f"{timeline.BEFORE_MAX:,} before and {timeline.AFTER_MAX:,} after each hit. It has no "
            "keys or values."
        ),
        "hits on one topic or group of a test suite, for each API": (
            f"{plans.OFTEN:,}, or {plans.SELDOM:,} in the drills that cost seconds"
        ),
        "topics and groups that are hit": (
            f"{director.SERIES_MAX:,} for each broker, counted for each API"
        ),
        "hits that extend the time limit": f"{runs.HITS_MAX:,}",
        "calls of a link that become moments": (
            f"the last {planning.MOMENTS_MAX:,} of one record or batch"
        ),
        "steps from which stories are told": f"the last {log.STEPS_MAX:,} of one start",
        "the wait for a second instance": (
            f"{_time(processes.JOIN_S)}, plus {waiting.GAPS:,} times the start of the first"
        ),
        "connections of a link": f"{relay.CONNECTIONS_MAX:,}; further ones are reset",
        "distinct failures to confirm": (
            f"{suspicions.CONFIRMATIONS_MAX:,} beyond those of the essential faults; further "
            "ones are warnings"
        ),
        "a backlog that is larger than the default": f"{loads.BACKLOG_RECORDS_MAX:,} records",
        "a backlog that the service is still working off": (
            f"the end of the budget, or {_time(ranking.BACKLOG_S)} if its scenario was drawn. The "
            "scenario is then `not reached`."
        ),
        "the headers of `large`": (
            f"{_size(load.PADDING_BYTES_MAX)} in a round; further records get none"
        ),
        "output of the command": f"the last {_size(output_bytes)}, shown only for a failure",
        "the waits for progress and results, after a long fault": (
            "longer by as much as the fault has lasted, if that is over "
            f"{_time(2 * fault.OUTAGE_S)}"
        ),
        "memory": (
            "the results of one start of the service, and the timelines of named drills and of "
            "findings"
        ),
    }


def _console() -> dict[str, str]:
    return {
        "records in the table": f"{_in_script('ROWS_MAX'):,}; the earliest loaded are dropped",
        "a key or value": (
            f"{_size(rows.PREVIEW.field_bytes)} in the table, {_size(rows.DETAIL.field_bytes)} "
            "when opened; the filter searches the whole key or value"
        ),
        "merging by timestamp": (
            f"{scan.MERGED_MAX:,} partitions, or as many as can be read in about "
            f"{_time(scan.SCAN_S)}; beyond that, records are in order only within each partition"
        ),
        "conditions of a filter": f"{_in_script('CONDITIONS_MAX', 'filter.js')}",
        "counting the records that transactions hold back": (
            f'about {_time(held_back.COUNT_S)}; after that, the page says "up to"'
        ),
        "an export": _size(_in_script("EXPORT_BYTES_MAX", "export.js")),
        "forms whose input is remembered": f"the last {_in_script('REMEMBERED_MAX', 'produce.js')}",
        "groups searched for a topic's consumers": f"the first {lag.GROUPS_MAX:,}",
        "headers of an opened record": (
            f"{rows.DETAIL.headers:,} headers, {_size(rows.DETAIL.header_bytes)} each"
        ),
        "the wait for the cluster or the registry": _time(CALL_TIMEOUT_S),
    }


def _http() -> dict[str, str]:
    return {
        "requests in progress in a service": f"{guards.REQUESTS_MAX:,}; others wait for their turn",
        "requests in progress or waiting": (
            f"{guards.PENDING_MAX:,}, whose bodies total at most {guards.REQUESTS_MAX:,} times the "
            "service's limit for one; others get 503"
        ),
        "open requests of one HTTP/2 connection": f"{connection.STREAMS_MAX:,}",
        "memory for the open requests of all services, without bodies": (
            f"about {connection_quota.REQUEST_MEMORY_BYTES_MAX >> 20} MiB; then an HTTP/2 "
            f"connection that opens more than {connection.STREAMS_GUARANTEED} is closed"
        ),
        "connections of all services": (
            f"{descriptors.HTTP_SHARE_MAX:.0%} of the limit on open files, and at most "
            f"{connection_quota.CONNECTIONS_MAX:,}; no more while the process uses over "
            f"{descriptors.LOGS_SHARE_MAX:.0%} of that limit"
        ),
        "connections that a service can always have": (
            f"1/{1 / connection_quota.GUARANTEED_SHARE:g} of that number"
        ),
        "an idle connection": (
            f"{_time(connection.KEEP_ALIVE_S)}, or {_time(connection_quota.IDLE_MIN_S)} if a "
            "client waits for its place"
        ),
        "a response that its client does not read": (
            f"{_time(connection.SEND_TIMEOUT_S)}; then the connection is closed"
        ),
    }


def _control() -> dict[str, str]:
    return {
        "HTTP": (
            f"{_size(guards.BODY_BYTES_MAX)} per body; each operation has its own "
            "[limits on requests](configuration.md#http-limits)"
        ),
        "open waits over HTTP": (
            f"{control.WAITS_SHARE_MAX:.0%} of the limit on connections; others get 503. A wait's "
            "timeout starts with its turn"
        ),
        "waits whose HTTP clients have left": f"{control.ABANDONED_WAITS_MAX}; older ones end",
        "a seed file": (
            f"{_size(FILE_BYTES_MAX)}; {_binary(VALUE_CHARACTERS_MAX)} characters per multi-line "
            "object"
        ),
        "active fault rules": f"{rules.RULES_MAX:,}",
        "a gap or a batch": f"{GAP_MAX:,} offsets, and {SKIPPED_MAX:,} before a batch",
        "a wait or a delay": _time(parameters.WAIT_MAX_S),
        "the clock": (
            f"{_time(clock.STEP_MAX_S)} per advance, {clock.STEPS_MAX:,} advances and expiries "
            "between resets"
        ),
        "snapshots": (
            f"{state.SNAPSHOTS_MAX:,} snapshots, and {_size(state.SNAPSHOT_BYTES_MAX)} in total; "
            "they are kept in memory"
        ),
        "the result of `records`": _size(records.READ_BYTES_MAX),
        "`requests`": (
            f"the last {journal.ENTRIES_MAX:,} requests of each API on each node, and "
            f"{_size(journal.BYTES_MAX)} of all APIs; "
            f"{journal.ITEMS_MAX:,} list items per request, {journal.TEXT_MAX:,} characters per "
            "string"
        ),
    }


def _drills() -> dict[str, str]:
    return {
        "the wait for a service to start or make progress": (
            f"`--patience` ({_time(waiting.PATIENCE_S)} by default), plus twice the baseline run's "
            f"time. After the baseline run, the limit for a start is {progress.STARTING_FACTOR:g} "
            "times as high."
        ),
        "the wait for a missing result": (
            "`--patience` at a new loss, or while the service has input left. Otherwise "
            f"{_time(waiting.LOST_S)} plus the service's start time, as in a rerun. If results can "
            "come late, as from an outbox, give a `--patience`: it then replaces this limit."
        ),
        "the wait in a drill whose service may rightly stop": (
            f"{_time(waiting.WARNED_STUCK_S)}. Raise `--patience` if the service retries for "
            "longer."
        ),
        "one run of a test suite": (
            f"`--timeout`: by default {runs.LIMIT_FACTOR:g} times the baseline run's time, plus "
            f"{_time(runs.LIMIT_SLACK_S)}, plus {_time(runs.HIT_S)} for each injected fault"
        ),
        "the start of a node, with `--nodes`": (
            f"{_time(START_TIMEOUT_S * sandbox.NODE_PATIENCE)}, and longer on Windows. "
            "`initial.broker.registration.timeout.ms` defaults to the same time."
        ),
        "`--setup`": _time(system_start.SETUP_S),
        "`--results`": (
            f"{_time(results_command.RESULTS_S)}, or "
            f"{_time(results_command.POLL_RESULTS_S)} while the service runs; "
            f"{_size(FILE_BYTES_MAX)}"
        ),
        "`--feed`": f"{_time(feeding.FEED_S)} for each record, one record at a time",
    }


def _registry() -> dict[str, str]:
    depth = _shared(schema.DEPTH_MAX, protobuf_parser.DEPTH_MAX)
    return {
        "a schema": f"{_size(schema.SCHEMA_BYTES_MAX)}, and {depth:,} levels of nesting",
        "a schema's metadata and rules; a config": _size(schema.SCHEMA_BYTES_MAX),
        "a request's body": _size(app.BODY_BYTES_MAX),
        "a subject's name": f"{call.SUBJECT_LENGTH_MAX:,} characters",
        "direct and indirect references of a schema": (
            f"{formats.REFERENCES_MAX:,} references, with {_binary(formats.REFERENCED_LENGTH_MAX)} "
            "characters in total"
        ),
        "a Protobuf package, and a type's name within it": (
            f"{protobuf_parser.NAME_LENGTH_MAX:,} characters and {protobuf_parser.DEPTH_MAX:,} "
            "dots each"
        ),
    }


def _security() -> dict[str, str]:
    return {
        "a store, a JAAS file or a JWKS": _size(settings.FILE_BYTES_MAX),
        "a SASL token": _size(exchange.TOKEN_BYTES_MAX),
        "a peer's chain": f"{trust.CHAIN_MAX:,} certificates",
        "the wait for an identity provider": _time(endpoint.TIMEOUT_S),
        "ACLs that one request creates or deletes": f"{RECORDS_A_REQUEST_MAX:,}",
    }


def _security_internals() -> dict[str, str]:
    return {
        "a TLS handshake": _time(tls.HANDSHAKE_TIMEOUT_S),
        "the names of CAs that a listener sends": (
            f"{_size(contexts.AUTHORITY_BYTES_MAX)}; above that it sends none, and warns"
        ),
        "a request during a login": "`sasl.server.max.receive.size`",
        "refreshes of the JWKS": f"at least {_time(signed_tokens.REFRESH_INTERVAL_S_MIN)} apart",
        "cached decisions on ACLs": (
            f"{authorizer.CACHED_MAX:,} for a node's broker, and as many for its controller"
        ),
        "rates that a broker tracks for quotas": (
            f"{ACCOUNTS_MAX:,}; the least recently used are forgotten"
        ),
        "a client id in a quota": f"its first {ACCOUNT_NAME_LENGTH_MAX:,} characters count",
        "throttled connections that wait to be closed": f"{address_quotas.HELD_MAX:,}",
    }


def _table(limits: dict[str, str]) -> str:
    body = (f"| {what} | {limit} |" for what, limit in limits.items())
    return "\n".join(["| what | limit |", "|---|---|", *body])


def _binary(count: int) -> str:
    """Write a count with the largest binary prefix that divides it, such as `64 Mi`."""
    exact = (f"{count // unit:,} {name}" for name, unit in _PREFIXES.items() if count % unit == 0)
    return next(exact, f"{count:,}")


def _size(size_bytes: int) -> str:
    return _binary(size_bytes) + (" bytes" if size_bytes % _PREFIXES["Ki"] else "B")


def _time(seconds: float) -> str:
    for name, period_s in _PERIODS_S.items():
        if seconds % period_s == 0:
            return count_text(int(seconds // period_s), name)
    return f"{seconds:,g} s"


def _shared(first: int, second: int) -> int:
    """Return the value of two constants that one number describes. Raises ValueError if unequal."""
    if first != second:
        raise ValueError(f"one number in a table of limits stands for {first} and {second}")
    return first


def _in_script(name: str, file: str = "records.js") -> int:
    """Return a constant of one of the console's scripts."""
    script = Path(rows.__file__).with_name("static") / file
    (digits,) = re.findall(rf"const {name} = ([\d_]+);", script.read_text("utf-8"))
    return int(digits)
