"""Asks a diagnosis for the mistake behind a trace and some facts."""

from dataclasses import fields

from kbroker.drills.events.observations import Observations, ServiceRound
from kbroker.drills.faults.profile import Profile
from kbroker.drills.judge.attribute.evidence import Evidence
from tests.kbroker.drills.samples import checked, profile, round_with, scenario
from tests.kbroker.drills.traces import trace

TOPIC = {"topic": "out"}
EXACT = {"has_transactional_offsets": True}
OF_SUBJECT = ("is_exact", "name", "has_aborted_twin")
OF_TRACE = (*OF_SUBJECT, "has_blind_calls", "is_passed_over", "unanswered_link")
NO_OFFSETS = {"errors": [("OffsetFetch", "NOT_COORDINATOR")]}


def saw(rule, topic="in"):
    return {"findings": [checked("risky-setting"), checked(rule, topic=topic)]}


def at(name):
    return {"scenario": scenario(name)}


def mistake(why, words, facts):
    left = dict(facts)
    of_trace = {key: left.pop(key) for key in OF_TRACE if key in left}
    of_profile, of_round = (
        {each.name: left.pop(each.name) for each in its_fields if each.name in left}
        for its_fields in (fields(Profile), fields(Observations) + fields(ServiceRound))
    )
    observed, seen = round_with(**of_round), profile(**of_profile)
    its_trace = trace(words, **of_trace)
    return why(
        Evidence(observed=observed, service=observed.hit, profile=seen, trace=its_trace, **left)
    )
