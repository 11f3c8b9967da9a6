"""Draws a diagram of several services and their topics as inline SVG, with a text version."""

import re
from dataclasses import dataclass, field
from itertools import pairwise
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from kbroker.common.markup import element
from kbroker.common.text import count_text, printable
from kbroker.drills import wording
from kbroker.drills.faults.names import split_service
from kbroker.drills.wording import INVARIANT, RESULT_HARMS, names_text, one_line

from .layout import layout_of

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from xml.etree.ElementTree import Element

    from kbroker.drills.report_types import DrillBug, ServiceResult

    from .layout import Edge, Point

type Kind = Literal["service", "topic", "results", "invariant"]

SERVICES_MAX: Final = 16
TOPICS_MAX: Final = 40  # boxes: topics with the same writers and readers share one
ARROWS_MAX: Final = 120
NAMES_MAX: Final = 3  # in one box
LIST_MAX: Final = 50  # services in the text, and names of one kind for each
LINE_CHARACTERS_MAX: Final = 26  # a longer name takes two lines, and then loses its middle
NARROW_WIDTH_MAX: Final = 440  # of a drawing that leaves room for the story beside it
RESULTS: Final = ":results"
_CHARACTER, _LINE, _PADDING, _HEAD = 7.3, 16, 5, 7  # pixels; the font is monospaced


class _Node(NamedTuple):
    kind: Kind
    name: str


class _Line(NamedTuple):
    text: str
    style: str


class _Mark(NamedTuple):
    node: _Node
    line: _Line  # in its box
    sentence: str  # in the caption


@dataclass(slots=True)
class _Box:
    nodes: list[_Node]
    notes: list[_Line] = field(default_factory=list)

    @property
    def lines(self) -> list[_Line]:
        kind = self.nodes[0].kind
        names = ["results"] if kind == "results" else [each.name for each in self.nodes]
        lines = [_Line(part, "name") for each in names[:NAMES_MAX] for part in _wrapped(each)]
        if rest := len(names[NAMES_MAX:]):
            lines.append(_Line(f"and {rest:,} more", "note"))
        return lines + self.notes

    @property
    def size(self) -> Point:
        lines, padding = self.lines, _PADDING * (2 if self.nodes[0].kind == "service" else 1)
        width = max(len(each.text) for each in lines) * _CHARACTER + 5 * _PADDING
        return max(width, 72), len(lines) * _LINE + 2 * padding


def drawing(services: Sequence[ServiceResult], bug: DrillBug | None = None) -> Element | None:
    """Return the diagram of services and topics, or None unless there are several services.

    With `bug`, it highlights where the fault was injected and where records were affected. It has
    the class "narrow" if text fits beside it.
    """
    if not services[1:]:
        return None
    marks = list(dict.fromkeys(_marks(bug))) if bug else []
    arrows = _arrows(services)
    boxes = _boxes(services, arrows, marks)
    drawn = _chosen(boxes, arrows, {each.node for each in marks})
    places = {node: at for at, box in enumerate(drawn) for node in box.nodes}
    edges = [*dict.fromkeys((places[a], places[b]) for a, b in arrows if {a, b} <= places.keys())]
    inputs = (_Node("service", each.name) for each in services if each.takes_input)
    starts = [places[each] for each in inputs if each in places]

    told = [each.sentence for each in marks[:LIST_MAX]]
    if bug and bug.scenarios and not services_hit(bug):
        told.append("The fault hit the whole system.")
    label = " ".join([f"{len(services)} services and their topics, which follow as text.", *told])
    picture = _picture(drawn, edges[:ARROWS_MAX], starts, one_line(label))
    key = "The services and topics (rounded), as the baseline run saw them."
    styles = {style for each in picture for style in each.attrib["class"].split()}
    key += " A dashed arrow is a call." * ("call" in styles)
    key += " A thick arrow leads back up." * ("back" in styles)
    key += _left_out([each for each in boxes if each not in drawn], len(edges[ARROWS_MAX:]))
    rows = [element("li", _service_text(each)) for each in services[:LIST_MAX]]
    if rest := len(services[LIST_MAX:]):
        rows.append(element("li", f"and {rest:,} more, which the JSON report has"))
    return element(
        "figure",
        element("div", picture),
        element("p", " ".join(map(one_line, told))) if told else None,
        element("details", element("summary", "The services as text"), element("ul", *rows)),
        element("figcaption", key),
        class_="system narrow" if int(picture.attrib["width"]) <= NARROW_WIDTH_MAX else "system",
    )


def services_hit(bug: DrillBug) -> list[str]:
    """Return the services that the faults of a bug's first scenario targeted individually."""
    scenarios = (scenario.strip() for each in bug.scenarios[:1] for scenario in each.split(","))
    return [*dict.fromkeys(filter(None, (split_service(each)[0] for each in scenarios)))]


def _marks(bug: DrillBug) -> Iterator[_Mark]:
    """Yield the diagram's labels for the services and topics that a bug involves.

    They show where the fault hit, harmless duplicates, the service to blame, and bad output.
    """
    for name in services_hit(bug):
        line = _Line("! hit by the fault", "hit")
        yield _Mark(_Node("service", name), line, f"The fault hit {name}.")
    findings = wording.errors_in(bug.example)
    harmed = {source for each in findings for source in each.sources}
    for name in (e for each in findings for e in each.duplicated_in if e not in harmed):
        line = _Line("duplicated, as it may be", "allowed")
        yield _Mark(_Node("topic", name), line, f"A record was duplicated in {name}, as it may be.")
    if name := wording.service_to_blame(bug):
        yield _Mark(_Node("service", name), _Line("✕ to blame", "blamed"), f"{name} is to blame.")
    for finding in findings:
        yield from (
            _harm_mark(each, finding.rule if finding.rule in RESULT_HARMS else "harmed")
            for each in finding.sources
        )


def _harm_mark(source: str, harm: str) -> _Mark:
    if source == INVARIANT:
        line = _Line("✕ does not hold", "harmed")
        return _Mark(_Node("invariant", "invariant"), line, "The invariant does not hold.")
    line, service = _Line(f"✕ {harm} here", "harmed"), source.removesuffix(RESULTS)
    if service == source:
        return _Mark(_Node("topic", source), line, f"Records are {harm} in {source}.")
    return _Mark(_Node("results", service), line, f"Results of {service} are {harm}.")


def _arrows(services: Sequence[ServiceResult]) -> list[tuple[_Node, _Node]]:
    arrows = []
    for each in services:
        own = _Node("service", each.name)
        arrows += [(_Node("topic", name), own) for name in each.reads]
        arrows += [(own, _Node("topic", name)) for name in each.writes]
        arrows += [(own, _Node("service", name)) for name in each.calls if name != each.name]
        arrows += [(own, _Node("results", each.name))] * each.has_results
    return arrows


def _boxes(
    services: Sequence[ServiceResult], arrows: Sequence[tuple[_Node, _Node]], marks: Sequence[_Mark]
) -> list[_Box]:
    """Return the diagram's boxes for services and topics.

    Topics with the same arrows share a box, unless `marks` has a label for them.
    """
    boxes: dict[object, _Box] = {}
    for each in services:
        notes = ["takes the input"] * each.takes_input
        notes += _wrapped(f"links: {', '.join(each.links)}") if each.links else []
        own = _Node("service", each.name)
        boxes[own] = _Box([own], [_Line(note, "note") for note in notes])
    for node, line, _ in marks:
        boxes.setdefault(node, _Box([node])).notes.append(line)
    neighbours: dict[_Node, list[tuple[str, _Node]]] = {}
    for start, end in arrows:
        neighbours.setdefault(start, []).append(("to", end))
        neighbours.setdefault(end, []).append(("from", start))
    for node, others in neighbours.items():
        if node not in boxes:
            key = frozenset(others) if node.kind == "topic" else node
            boxes.setdefault(key, _Box([])).nodes.append(node)
    return list(boxes.values())


def _chosen(
    boxes: Sequence[_Box], arrows: Sequence[tuple[_Node, _Node]], marked: set[_Node]
) -> list[_Box]:
    """Return the boxes that fit the size limits, preferring `marked` ones and their neighbours."""

    def around(nodes: set[_Node]) -> set[_Node]:
        return nodes | {each for pair in arrows if not nodes.isdisjoint(pair) for each in pair}

    near = around(marked)
    circles = (marked, near, around(near))
    ranked = sorted((e.nodes[0] for e in boxes), key=lambda node: [node not in e for e in circles])
    services = set([each for each in ranked if each.kind == "service"][:SERVICES_MAX])
    used = around(services) | marked
    topics = [each for each in ranked if each.kind == "topic" and each in used][:TOPICS_MAX]
    others = [each for each in used if each.kind not in ("service", "topic")]
    chosen = {*services, *topics, *others}
    return [each for each in boxes if each.nodes[0] in chosen]


def _left_out(boxes: Sequence[_Box], arrows: int) -> str:
    kinds = [node.kind for each in boxes for node in each.nodes]
    counts = {"service": kinds.count("service"), "topic": kinds.count("topic"), "arrow": arrows}
    parts = [count_text(count, noun) for noun, count in counts.items() if count]
    return f" Not drawn: {names_text(parts)}." if parts else ""


def _service_text(service: ServiceResult) -> str:
    lists: Mapping[str, Sequence[str]] = {
        "reads": service.reads,
        "writes": service.writes,
        "calls": service.calls,
        "has links to": service.links,
    }
    clauses = ["takes the input"] * service.takes_input
    clauses += [f"{verb} {names_text(names, LIST_MAX)}" for verb, names in lists.items() if names]
    clauses += ["has results"] * service.has_results
    told = "; ".join(map(one_line, clauses)) or "used no topic"
    return f"{one_line(service.name)} {told}."


def _wrapped(name: str) -> list[str]:
    """Fit a name into one or two lines, keeping its end, which often tells names apart."""
    text, most = printable(name), LINE_CHARACTERS_MAX
    if len(text) <= most:
        return [text]
    if len(text) > 2 * most:
        return [text[:most], f"…{text[1 - most :]}"]
    breaks = [e.end() for e in re.finditer(r"[-._ ]", text) if len(text) - most <= e.end() <= most]
    at = min(breaks, key=lambda each: abs(2 * each - len(text)), default=most)
    return [text[:at], text[at:]]


def _picture(
    boxes: Sequence[_Box], edges: Sequence[Edge], starts: Sequence[int], label: str
) -> Element:
    layout = layout_of([each.size for each in boxes], edges, starts)
    are_calls = (boxes[a].nodes[0].kind == boxes[b].nodes[0].kind for a, b in edges)
    return element(
        "svg",
        *map(_arrow, layout.routes, are_calls, strict=True),
        *map(_box, boxes, layout.corners, strict=True),
        width=f"{layout.width:.0f}",
        height=f"{layout.height + 4:.0f}",
        role="img",
        aria_label=label,
    )


def _arrow(route: Sequence[Point], is_call: bool) -> Element:
    x, y = route[-1]
    is_back = y < route[0][1]
    base = y + _HEAD if is_back else y - _HEAD
    # The line ends at the base of the head, so that it meets it straight on.
    points = [each for each in route if abs(each[1] - y) > _HEAD] + [(x, base)]
    line = f"M{points[0][0]:.0f} {points[0][1]:.0f}"
    for (x1, y1), (x2, y2) in pairwise(points):
        middle = (y1 + y2) / 2
        line += f"C{x1:.0f} {middle:.0f} {x2:.0f} {middle:.0f} {x2:.0f} {y2:.0f}"
    head = f"{x:.0f},{y:.0f} {round(x) - 4},{base:.0f} {round(x) + 4},{base:.0f}"
    parts = element("path", d=line), element("polygon", points=head)
    return element("g", *parts, class_="arrow" + " call" * is_call + " back" * is_back)


def _box(box: _Box, corner: Point) -> Element:
    (x, y), (width, height), lines, kind = corner, box.size, box.lines, box.nodes[0].kind
    names = names_text([each.name for each in box.nodes], LIST_MAX)
    first = y + (height - (len(lines) - 1) * _LINE) / 2
    texts = (
        element("text", text, x=f"{x + width / 2:.0f}", y=f"{first + at * _LINE:.0f}", class_=style)
        for at, (text, style) in enumerate(lines)
    )
    shape = {"x": x, "y": y, "width": width, "height": height, "rx": 13 * (kind == "topic")}
    styles = dict.fromkeys(each.style for each in box.notes if each.style != "note")
    return element(
        "g",
        element("title", one_line(f"{kind}: {names}")),
        element("rect", **{name: f"{value:.0f}" for name, value in shape.items()}),
        *texts,
        class_=" ".join(["box", f"of-{kind}", *styles]),
    )
