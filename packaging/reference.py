"""Writes the generated parts of the manual: `python packaging/reference.py [--check]`.

`--check` writes nothing, and fails if a document differs from what the code says.
"""

import sys
import tomllib
from pathlib import Path
from typing import TYPE_CHECKING

import command_reference
import drill_reference
import found_reference
import limits_reference

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.broker.requests.api import Api

ROOT = Path(__file__).resolve().parent.parent


def api_table() -> str:
    """Render the served APIs and their versions as a Markdown table."""
    from kbroker.broker.apis import APIS, apis_of
    from kbroker.common.releases.release import RELEASES

    newest_first = list(RELEASES.values())[::-1]
    names = [f"versions in {release.name}" for release in newest_first]
    rows = [f"| API | key | {' | '.join(names)} |", "|---|---|" + "---|" * len(names)]
    served = [{api.key: _versions(api) for api in apis_of(release)} for release in newest_first]
    for api in APIS:
        hidden = "" if api.is_advertised else " (not advertised)"
        versions = (each.get(api.key, "none") for each in served)
        rows.append(f"| {api.name}{hidden} | {int(api.key)} | {' | '.join(versions)} |")
    return "\n".join(rows)


def _versions(api: Api) -> str:
    """Describe the served versions, and the advertised ones if they differ."""
    if api.advertised_min_version == api.min_version:
        return api.versions
    return f"{api.min_version}-{api.max_version} (advertised as {api.versions})"


def client_table() -> str:
    """Render which rule of the checker sees which client library, with notes on the exceptions."""
    matrix = tomllib.loads((ROOT / "tests/interop/checks/families/matrix.toml").read_text("utf-8"))
    libraries = matrix["libraries"]
    notes: dict[str, int] = {}
    lines = [
        "Each cell is tested with a faulty application, and with a corrected one that causes no",
        "error or warning. `n/a` means that the library prevents the mistake or lacks the",
        "feature, and **not seen** that the mistake is made and the checker is silent.",
        "",
        f"| rule | the application | {' | '.join(libraries)} |",
        "|---|---|" + "---|" * len(libraries),
    ]
    for row in matrix["rows"].values():
        cells = []
        for name in libraries:
            cell = row.get("levels", {}).get(name, row["level"])
            for kind, text in (("cannot", "n/a"), ("unseen", "**not seen**"), ("unfixed", cell)):
                if reason := row.get(kind, {}).get(name):
                    cell = f"{text} ({notes.setdefault(reason, len(notes) + 1)})"
            cells.append(cell)
        rule = f"[{row['rule']}](#{row['rule']})"
        lines.append(f"| {rule} | {row['application']} | {' | '.join(cells)} |")
    return "\n".join([*lines, "", *(f"{number}. {text}" for text, number in notes.items())])


def chaos_table() -> str:
    """Render what chaos may do to each API. APIs that are treated alike share a row."""
    from kbroker.harness.control.chaos.repertoire import REPERTOIRES, Kind

    apis_by_row: dict[str, list[str]] = {}
    for api, repertoire in REPERTOIRES.items():
        refusals, afterwards, others = [], [], []
        moved = "the leader" if repertoire.counted_by == "topic" else "the coordinator"
        words = {
            Kind.SHORT: "returns only one batch",
            Kind.EVICTED: "evicts the member",
            Kind.MOVED: f"moves {moved}",
        }
        for kind, effect in repertoire.provocations:
            if kind is Kind.REFUSED:
                refusals.append(f"`{effect.error}`")
            elif kind is Kind.UNACKNOWLEDGED:
                afterwards.append("a disconnect" if effect.disconnect else f"`{effect.error}`")
            else:
                others.append(words[kind])
        if repertoire.provocations:
            row = " | ".join(", ".join(cell) for cell in (refusals, afterwards, others))
            apis_by_row.setdefault(row, []).append(api)
    rows = (f"| {', '.join(apis)} | {row} |" for row, apis in apis_by_row.items())
    return "\n".join(
        [
            "| request | refused with | takes effect, and gets | or chaos |",
            "|---|---|---|---|",
            *rows,
        ]
    )


def metric_tables() -> dict[str, str]:
    """Render the metrics of brokers, topics and groups, by the names of their markers."""
    from kbroker.broker.metrics.families import FAMILIES, GROUPS_UP

    tables: dict[str, str] = {}
    for family in FAMILIES:
        if family is GROUPS_UP or family.name.startswith("kafka_consumergroup_"):
            marker = "group metrics"
        else:
            marker = "broker metrics" if family.is_of_node else "topic metrics"
        name = family.name + ("_total" if family.type == "counter" else "")
        table = tables.get(marker, "| metric | meaning |\n|---|---|")
        kind = "" if family.type in ("counter", "gauge") else f" ({family.type})"
        tables[marker] = f"{table}\n| `{name}`{kind} | {family.help} |"
    return tables


def replaced(document: str, name: str, content: str) -> str:
    """Replace the text between the markers `<!-- name -->` and `<!-- /name -->`."""
    begin, end = f"<!-- {name} -->", f"<!-- /{name} -->"
    head, found, rest = document.partition(begin)
    _, found_end, tail = rest.partition(end)
    if not (found and found_end):
        raise ValueError(f"no markers {begin} ... {end}")
    return f"{head}{begin}\n{content}\n{end}{tail}"


def documents() -> Iterator[tuple[Path, str]]:
    """Yield the path and up-to-date text of each document that has generated parts."""
    from kbroker.config.reference import reference

    pages = {
        "apis.md": {"api table": api_table()},
        "internals/checker.md": {"clients": client_table(), "hits": chaos_table()},
        "cli.md": {
            "overview": command_reference.overview(),
            "commands": command_reference.commands(),
        },
        "configuration.md": {"keys": reference()},
        "client-bugs.md": found_reference.lists(),
        "metrics.md": metric_tables(),
        "drill-faults.md": drill_reference.tables(),
    }
    for (name, marker), table in limits_reference.tables().items():
        pages.setdefault(name, {})[marker] = table
    for name, contents in pages.items():
        path = ROOT / "docs" / name
        text = path.read_text("utf-8")
        for marker, content in contents.items():
            text = replaced(text, marker, content)
        yield path, text


def main() -> int:
    """Update the documents of this checkout; with --check, say which are stale."""
    check = "--check" in sys.argv[1:]
    status = 0
    for path, made in documents():
        if made == path.read_text("utf-8"):
            continue
        if check:
            print(f"{path.name} is out of date: run python packaging/reference.py", file=sys.stderr)
            status = 1
        else:
            path.write_text(made, "utf-8", newline="")
    return status


if __name__ == "__main__":
    sys.exit(main())
