"""Reads the `[[accept]]` and `[[keep]]` tables of an options file, and writes new ones to paste.

Both are TOML arrays of tables, because a table can be appended to any file, whereas an appended
key would become part of whichever table comes last.
"""

import json
import re
from collections.abc import Mapping
from dataclasses import fields
from typing import TYPE_CHECKING, Final

from kbroker.common.text import suggestion
from kbroker.config.parsers.allowances import RULE_NAMES
from kbroker.drills.catalogue import drill_named
from kbroker.drills.faults.names import parse_scenario, why_misspelled, why_unknown_service
from kbroker.drills.faults.scenarios import why_illegal
from kbroker.drills.report_types import Accepted
from kbroker.drills.wording import OWN_HARMS
from kbroker.harness.control.errors import InvalidArgument, unknown

from .ids import check_id

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Sequence


TABLES: Final = ("accept", "keep")
# Not `command-failed`: such a round has no results, so accepting it would hide every harm.
HARMS: Final = (*OWN_HARMS, *RULE_NAMES)
REASON: Final = "TODO: say why this is accepted"
_ACCEPT_KEYS: Final = tuple(each.name for each in fields(Accepted))
_KEEP_KEYS: Final = ("scenarios", "reason")
_FREQUENCY: Final = re.compile(r"([1-9][0-9]{0,5}) of ([1-9][0-9]{0,5})")


def read_accepted(
    tables: object, links: Collection[str], services: Collection[str] = ()
) -> list[Accepted]:
    """Convert the `[[accept]]` tables to entries. Raises InvalidArgument if one is not valid."""

    def read(table: Mapping[str, object]) -> Accepted:
        reason, harm = _text(table, "reason"), _text(table, "harm")
        if REASON in reason:
            raise InvalidArgument(f'Replace "{REASON}" with your reason, such as a ticket.')
        if harm not in HARMS:
            choices = f" Use one of: {', '.join(OWN_HARMS)}, or a rule of the checker."
            hint = suggestion(harm, HARMS) or choices
            raise InvalidArgument(f"Unknown harm {harm[:200]!r}.{hint}")
        service = _text(table, "service") if "service" in table else ""
        if service and not services:
            raise InvalidArgument("The key service needs [services]. Leave it out.")
        if service and service not in services:
            raise unknown("service", service, services)
        bug_id = _text(table, "id") if "id" in table else ""
        if bug_id and harm not in OWN_HARMS:
            raise InvalidArgument(f"{harm} is a cause itself. Leave out the key id.")
        also = _texts(table, "also") if "also" in table else []
        if also and not bug_id:
            raise InvalidArgument("The key also needs the key id.")
        for each in [bug_id, *also] if bug_id else []:
            check_id(each, links)
        frequency = _text(table, "frequency") if "frequency" in table else ""
        if frequency and counts_in(frequency) is None:
            raise InvalidArgument('frequency must count failed reruns, as in "2 of 3".')
        return Accepted(
            reason=reason,
            harm=harm,
            service=service,
            id=bug_id,
            also=also,
            where=_texts(table, "where") if "where" in table else [],
            scenarios=_scenarios(table, links, services),
            frequency=frequency,
        )

    return _read_each("accept", tables, _ACCEPT_KEYS, read)


def counts_in(frequency: str) -> tuple[int, int] | None:
    """Parse a frequency such as "2 of 3" into (2, 3). Return None if it is empty or invalid."""
    found = _FREQUENCY.fullmatch(frequency)
    return (int(found[1]), int(found[2])) if found and int(found[1]) <= int(found[2]) else None


def read_kept(tables: object, links: Collection[str], services: Collection[str] = ()) -> list[str]:
    """Return the scenarios of the `[[keep]]` tables. Raises InvalidArgument if one is not valid."""
    found = _read_each("keep", tables, _KEEP_KEYS, lambda table: _scenarios(table, links, services))
    return list(dict.fromkeys(name for each in found for name in each))


def accept_text(entries: Iterable[Accepted]) -> str:
    """Return the `[[accept]]` TOML for these entries, to be appended to an options file."""
    tables = ({key: getattr(each, key) for key in _ACCEPT_KEYS} for each in entries)
    return "".join(_table_text("accept", each) for each in tables)


def keep_text(name: str) -> str:
    """Return the `[[keep]]` TOML that makes every run try a scenario, or a sequence of them."""
    return _table_text("keep", {"scenarios": [name]})


def _table_text(name: str, values: Mapping[str, object]) -> str:
    # JSON's strings and arrays are valid TOML. The text begins with a line feed, in case the
    # user's file does not end with one.
    lines = (f"{k} = {json.dumps(v, ensure_ascii=False)}\n" for k, v in values.items() if v)
    return f"\n[[{name}]]\n{''.join(lines)}"


def _read_each[T](
    name: str, tables: object, keys: Sequence[str], read: Callable[[Mapping[str, object]], T]
) -> list[T]:
    if not isinstance(tables, list | tuple) or not all(isinstance(e, Mapping) for e in tables):
        raise InvalidArgument(f"{name} must be a list of tables with the keys {', '.join(keys)}.")
    found = []
    for number, table in enumerate(tables, 1):
        try:
            for key in (str(each) for each in table if each not in keys):
                raise InvalidArgument(f"Unknown key {key[:200]!r}.{suggestion(key, keys)}")
            found.append(read(table))
        except InvalidArgument as error:
            raise InvalidArgument(f"[[{name}]] number {number}: {error}") from error
    return found


def _text(table: Mapping[str, object], key: str) -> str:
    if key not in table:
        raise InvalidArgument(f"The key {key} is missing.")
    value = table[key]
    if not isinstance(value, str) or not value.strip():
        raise InvalidArgument(f"{key} must be a text that is not empty.")
    return " ".join(value.split())  # the user may have wrapped a long text


def _texts(table: Mapping[str, object], key: str) -> list[str]:
    if key not in table:
        raise InvalidArgument(f"The key {key} is missing.")
    value = table[key]
    values = value if isinstance(value, list | tuple) else [value]
    if not values or not all(isinstance(each, str) and each.strip() for each in values):
        raise InvalidArgument(f"{key} must be a list of texts that is not empty.")
    return [str(each).strip() for each in values]


def _scenarios(
    table: Mapping[str, object], links: Collection[str], services: Collection[str]
) -> list[str]:
    texts = _texts(table, "scenarios")
    return [
        ",".join(_scenario(name.strip(), links, services) for name in each.split(","))
        for each in texts
    ]


def _scenario(name: str, links: Collection[str], services: Collection[str]) -> str:
    """Return a scenario's name as reports spell it. Raises InvalidArgument if it is not valid."""
    if reason := why_unknown_service(name, services):
        raise InvalidArgument(reason)
    if drill := drill_named(name):
        example = drill.scenarios[0].in_service(drill.service)
        raise InvalidArgument(f"{name} is a drill. Name one of its scenarios, such as {example}.")
    if (scenario := parse_scenario(name, links)) is None:
        raise InvalidArgument(
            why_misspelled(name, links)
            or f"Unknown scenario {name[:200]!r}. A scenario is a moment and a fault, such as "
            "commit+sigkill."
        )
    if reason := why_illegal(scenario):
        raise InvalidArgument(f"The parts of the scenario {name} do not go together: {reason}.")
    return str(scenario)
