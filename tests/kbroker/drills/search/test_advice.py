"""Each advice of a failed baseline run is followed with a real service, which then passes."""

import ast
import json
import os
import re
import sys
import tempfile
from pathlib import Path

import pytest

from kbroker.testing import BrokerFailed, drill
from tests.kbroker.drills.search.advice import FAILURES, INVARIANT, INVOICER
from tests.manual import ROOT

ADVISING = (
    "judge/baseline/*.py",
    "search/baseline_run.py",
    "search/harm_without_faults.py",
    "search/placeholders.py",
)
FIX_POSITIONS = {
    "command_error": 2,
    "failure": 2,
    "setup_error": 1,
    "with_cause": 2,
    "Mistake": 2,
    "_Left": 3,
}
FILLED_IN = "\0"  # stands for an expression in an f-string


def fixes_in(tree):
    """Yield each expression that a module passes or stores as the fix of a finding."""
    for node in ast.walk(tree):
        match node:
            case ast.Call(func=ast.Name(id=name)) if name in FIX_POSITIONS:
                yield from node.args[FIX_POSITIONS[name] :][:1]
            case ast.keyword(arg="fix"):
                yield node.value
            case ast.AnnAssign(value=ast.Tuple(elts=[_cause, fix])):
                yield fix
            case ast.Assign(targets=[to]) | ast.AnnAssign(target=to) | ast.AugAssign(target=to):
                if node.value and ast.unparse(to).lower().rstrip(")").endswith("fix"):
                    yield node.value.elts[-1] if isinstance(node.value, ast.Tuple) else node.value


def texts_in(node):
    if isinstance(node, ast.JoinedStr):
        yield "".join(e.value if isinstance(e, ast.Constant) else FILLED_IN for e in node.values)
    elif isinstance(node, ast.Constant):
        yield str(node.value)
    else:
        yield from (text for each in ast.iter_child_nodes(node) for text in texts_in(each))


def unfollowed_in(source):
    """Return the clauses of a module's advice that no entry of FAILURES quotes."""
    followed = "\n".join(words for each in FAILURES.values() for words in each.remedies)
    texts = (text for fix in fixes_in(ast.parse(source)) for text in texts_in(fix))
    ends = rf"[.,;](?: |$)|\b(?:[Oo]r|and|Otherwise) |{FILLED_IN}"
    clauses = (each.strip(" .") for text in texts for each in re.split(ends, text))
    return [each for each in clauses if each not in followed]


@pytest.mark.parametrize("pattern", ADVISING)
def test_each_advice_in_the_source_has_an_entry_that_follows_it(pattern):
    sources = [each.read_text("utf-8") for each in (ROOT / "kbroker/drills").glob(pattern)]
    assert sources
    assert [each for source in sources for each in unfollowed_in(source)] == []


@pytest.mark.parametrize(
    "form", ["setup_error('', {})", "f(fix={})", "cause, fix = '', {}", "A: Final = ('', {})"]
)
def test_a_clause_that_is_added_to_an_advice_is_found(form):
    assert unfollowed_in(form.format("'raise --patience, or reboot'")) == ["reboot"]


def seed_lines(variant):
    has_ids = variant not in ("without ids", "with prices")
    policy = {"cleanup.policy": "compact" if variant == "compacted" else "delete"}
    yield {"topic": "orders", "partitions": 1}
    yield {"topic": "invoices", "partitions": 3, "configs": policy}
    yield from ({"topic": each, "partitions": 3} for each in ("retries", "mails", "declined"))
    for n in range(3 if variant == "short" else 30):
        key = f"c{n if variant == 'unique keys' else n % 6}" + "-{{round}}" * has_ids
        order = {"id": "o{{id}}" if has_ids else f"o{n}", "customer": key}
        order["euros" if variant == "in euros" else "cents"] = n
        yield {"topic": "orders", "key": key, "value": order}
    yield from [{"topic": "prices", "value": "free"}] * (40 if variant == "with prices" else 0)


@pytest.fixture
def drilled(folder, monkeypatch):
    """Return a function that drills the invoicer in a new folder."""
    pytest.importorskip("confluent_kafka")
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)

    def run(way="copy", seed="usual", **arguments):
        monkeypatch.chdir(tempfile.mkdtemp(dir=folder))
        Path("seed.jsonl").write_text("".join(f"{json.dumps(e)}\n" for e in seed_lines(seed)))
        usual = {"only": ["baseline"], "jobs": 1, "setup": ": > invoices; rm -f mails outbox.db*"}
        if "services" not in arguments:
            usual["command"] = [*INVOICER, way]
        return drill(service=True, seed="seed.jsonl", **usual | arguments)

    return run


@pytest.mark.full
@pytest.mark.parametrize("name", FAILURES)
def test_a_failed_baseline_run_passes_once_its_advice_is_followed(drilled, name):
    arguments, remedies = FAILURES[name]
    arguments = {"patience": 12} | arguments
    try:
        report = drilled(**arguments)
        shown, findings = str(report), report.drills[0].findings
        advice = " ".join(each.fix for each in findings if each.level == "error")
    except BrokerFailed as error:
        shown = advice = str(error)
    for words, change in remedies.items():
        assert words in advice, shown
        report = drilled(**arguments | change)
        assert not report.has_failed, f"{words}: {report}"


@pytest.mark.full
@pytest.mark.parametrize(("period_s", "patience"), [(3, 20), (3, None), (9, None)])
def test_a_correct_outbox_passes_with_all_its_results(drilled, period_s, patience):
    (baseline,) = drilled("outbox", patience=patience, env={"PERIOD_S": str(period_s)}).drills
    assert (baseline.result, baseline.reason) == ("ok", "30 records gave 30 results in invoices")


@pytest.mark.full
@pytest.mark.parametrize(
    ("way", "failed"),
    [
        ("count_with_ids", []),
        ("batch", []),
        ("undercount", ["baseline"]),
        ("commit_then_count", ["commit+sigkill"]),
    ],
)
def test_the_advised_invariant_fails_only_if_records_are_not_counted(drilled, way, failed):
    report = drilled(way, invariant=INVARIANT, only=["commit+sigkill"], patience=12)
    assert [each.name for each in report.drills if each.result != "ok"] == failed, str(report)
    assert "results are duplicated" not in str(report)
    assert bool(re.search(r"invariant.*o\d{9}", str(report))) is bool(failed)  # a missing id
