"""Builds checks and finished runs for the tests of reports."""

from kbroker.compat.compare import unequal
from kbroker.compat.reports.baseline import Baseline, keys_of
from kbroker.compat.reports.document import document_of
from kbroker.compat.reports.results import Check, Difference, Field, Outcome, Run

EQUAL = Check("a.equal/Fetch/v4", "fetch", Outcome.EQUAL)
UNSUPPORTED = Check("a.b/Fetch/v18", "fetch", Outcome.NOT_SUPPORTED, "Fetch v18 is not advertised")


def differing(expected, actual, *, api="Produce", step="one", name="a.b", **more):
    fields = tuple(Field(*found) for found in unequal(expected, actual))
    difference = Difference(
        step=step,
        api=api,
        version=9,
        request={"acks": -1},
        expected=expected,
        actual=actual,
        fields=fields,
        **more,
    )
    return Check(f"{name}/{api}/v9", "produce", Outcome.DIFFERENT, differences=[difference])


def error(expected, actual, **more):
    return differing({"error_code": expected}, {"error_code": actual}, **more)


def failed(
    place="AssertionError at assert a == b", name="behaviour.duplicates/test_x[a b]", **more
):
    pairs = [tuple(one.split(" -> ")) for one in more.get("mismatches", ()) if " -> " in one]
    more.setdefault("codes", pairs[0] if pairs else ())
    difference = Difference(step="", failure="assert 4 == 3", place=place, **more)
    outcome = Outcome.NOT_JUDGED if difference.is_preparation else Outcome.DIFFERENT
    return Check(name, "produce", outcome, differences=[difference])


def run_of(*checks, **more):
    command = ["kbroker", "compat", "--command-config", "my file"]
    return Run(target="b:1", reference="Kafka", command=command, checks=list(checks), **more)


def findings(*checks, baseline=None):
    return document_of(run_of(*checks), baseline)["findings"]


def accepted(reason, *checks):
    return Baseline.exactly(dict.fromkeys(keys_of(checks), reason))


KNOWN = differing({"base_offset": 1, "index": 0}, {"base_offset": 2, "index": 0})
