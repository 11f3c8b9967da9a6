"""Asks a diagnosis for the mistake behind a trail and some facts."""

from dataclasses import fields

from kbroker.drills.events.played import Played
from kbroker.drills.judge.attribute.evidence import Evidence
from kbroker.drills.troubles.profile import Profile
from tests.kbroker.drills.samples import cell, checked, profile
from tests.kbroker.drills.trails import trail

TOPIC = {"topic": "out"}
EXACT = {"has_transactional_offsets": True}
OF_FATE = ("is_exact", "name", "has_blind_calls", "is_passed_over", "committed")
NO_OFFSETS = {"errors": [("OffsetFetch", "NOT_COORDINATOR")]}


def saw(rule):
    return {"findings": [checked("risky-setting"), checked(rule)]}


def at(name):
    return {"cell": cell(name)}


def mistake(why, words, facts):
    left = dict(facts)
    of_habits, of_round = (
        {each.name: left.pop(each.name) for each in fields(kind) if each.name in left}
        for kind in (Profile, Played)
    )
    of_fate = {key: left.pop(key) for key in OF_FATE if key in left}
    played, seen = Played(**of_round), profile(**of_habits)
    return why(Evidence(played=played, profile=seen, trail=trail(words, **of_fate), **left))
