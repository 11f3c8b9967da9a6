"""Decides which findings show the same bug, to group, confirm and accept them. It does no I/O.

Two findings are one bug if they have the same rule, such as `lost`, and the same diagnosed mistake.
A rule of the checker is itself a mistake. If no mistake is known, the symptoms must be the same:

- Some symptoms point to one bug, whichever fault came first: the process has outlived its
  consumer, it keeps exiting with one error, or it sets all records aside.
- A service that only stands still may be waiting for anything. So its symptom names what the
  fault has hit: a `--link` server, its producer, the cluster, a kind of input, or its consumer.
- A lost or duplicated result says nothing about the code, so its symptom names the kind of fault.
  But one race can strike after many faults, so all such harm to one output shares a key.
  Reports list it together, but do not call it one bug.

Two bugs with one symptom count as one, until the first is fixed. A symptom omits when the fault
was injected, its parameters and any extra load. It also omits all that depends on how long the
drill has waited, such as the time of the last fetch.
Users' files name symptoms by their ids, so the ids must never change.
"""

import re
import zlib
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from .events.proof import why_not_recovered
from .faults.fault import Target
from .faults.moments import Site
from .wording import OWN_HARMS, RESULT_HARMS

if TYPE_CHECKING:
    from .events.observations import Observations
    from .faults.scenarios import Scenario
    from .report_types import DrillFinding

type BugKey = tuple[str, ...]

NO_FAULT: Final = "calm"  # in place of a fault's name; users' files have "harm-after:calm"
ERROR_WORDS: Final = 4  # how many words identify a message; later ones are often a record's data
_OF_PRODUCERS: Final = (Site.WRITE, Site.END, Site.ENLIST, Site.INIT, Site.PRODUCER_ID)
_ERROR: Final = re.compile(r"\b(\w*(?:Exception|Error)\b|panic(?=:))(.*)")
_VALUES: Final = re.compile(r"""'[^']*'|"[^"]*"|[\w.:/@-]*[\d/@][\w.:/@-]*""")


def bug_of(observed: Observations, finding: DrillFinding) -> BugKey:
    """Return a key that is equal for all findings of one bug, whatever their scenario or level."""
    cause = finding.diagnoses[0].id if finding.diagnoses and finding.rule in OWN_HARMS else ""
    signs = finding.sources if finding.rule in RESULT_HARMS else [symptom_of(observed, finding)]
    return finding.rule, finding.service, cause, *(() if cause else sorted(signs))


def as_standstill(observed: Observations, finding: DrillFinding) -> BugKey:
    """Return the bug key that a finding would have if the consumer were still in its group.

    A consumer that hangs is out of its group only if the fault has evicted it, or if the drill has
    waited for longer than the consumer's timeout. So one stall can show with either key.
    """
    services = {name: replace(each, has_members=True) for name, each in observed.services.items()}
    return bug_of(replace(observed, services=services), finding)


def with_id(observed: Observations, finding: DrillFinding) -> DrillFinding:
    """Return a copy whose `id` names the diagnosed coding mistake, or else the symptom."""
    diagnosed = finding.diagnoses[0].id if finding.diagnoses else ""
    return replace(finding, id=diagnosed or symptom_of(observed, finding))


def symptom_of(observed: Observations, finding: DrillFinding) -> str:
    """Return an id for how a service has failed, such as "left-group".

    The id is empty for a finding of the checker of Kafka requests.
    """
    if finding.rule not in OWN_HARMS:
        return ""
    if shown := own_symptom(observed, finding):
        return shown
    scenario = observed.scenario
    has_happened = observed.unreached in (None, why_not_recovered(observed))
    if finding.rule in RESULT_HARMS:
        return f"harm-{'after' if has_happened else 'before'}:{_kind_of(scenario)}"
    # To get to a request of a rejoin, kbroker evicts the consumer, which is already a fault.
    is_after = has_happened or scenario.moment.is_in_rejoin
    if observed.end == "exits":
        return f"exits-{'after' if is_after else 'before'}:{_part_hit(scenario)}"
    return f"stands-still{'' if is_after else '-before'}:{_part_hit(scenario)}"


def own_symptom(observed: Observations, finding: DrillFinding) -> str:
    """Return an id for a way of being stuck that does not name the injected fault, or else "".

    An example is "left-group", for a process that lives on outside its consumer group.
    """
    if finding.rule != "stuck":
        return ""
    service = observed.of(finding.service)
    if observed.end == "exits":
        error = _error_name(service.exit or "")
        return f"keeps-exiting:{error}" if error else ""
    if observed.end == "unrecovered":
        return "keeps-setting-aside"
    # After an exit, the group may only be waiting for the next start.
    if service.has_group and not service.has_members and service.exit is None:
        return "left-group"
    return ""


def _error_name(printed: str) -> str:
    """Return the type of a printed error and a checksum of its message, which may be secret."""
    if (found := _ERROR.search(printed)) is None:
        return ""
    words = re.findall(r"\w+", _VALUES.sub(" ", found[2]))[:ERROR_WORDS]
    checksum = zlib.crc32(" ".join(words).encode()) & 0xFFFF
    return f"{found[1]}-{checksum:04x}" if words else found[1]


def _kind_of(scenario: Scenario) -> str:
    """Join the names of a scenario's faults, omitting extra load unless it is the only fault.

    All faults in calls to one `--link` server, or in one kind of Kafka request, get the same name.
    """
    unloaded = [each for each in scenario.faults if each.target is not Target.LOAD]
    names = (
        f"fault-at-{scenario.moment.callee}" if each.target is Target.CALL else each.name
        for each in unloaded or scenario.faults
    )
    return "+".join(names) or NO_FAULT


def _part_hit(scenario: Scenario) -> str:
    """Name what a scenario disturbs: the input, a `--link` server, a client or the cluster."""
    if unusual := scenario.of(Target.INPUT):
        return unusual.name
    if scenario.of(Target.CALL) and scenario.moment.is_on_link:
        return f"fault-at-{scenario.moment.callee}"
    if scenario.of(Target.CALL) and scenario.moment.callee in _OF_PRODUCERS:
        return "producer"
    if scenario.of(Target.CALL) or scenario.of(Target.SYSTEM):
        return "cluster" if scenario.wants_cluster else "consumer"
    return _kind_of(scenario)
