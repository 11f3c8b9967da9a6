"""Draws a drill's timeline as inline SVG, and lists its events as text.

Positions are percentages and sizes are pixels, so the picture fits any width and its text keeps its
size. With several services, each one that a bug involves has a lane for each kind of event, and
every other service has a single lane.
"""

import re
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.markup import element
from kbroker.common.text import count_text
from kbroker.drills.wording import one_line

from .scale import Scale, is_blow, scale_of

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from xml.etree.ElementTree import Element

    from kbroker.drills.report_types import DrillResult, Moment

LANES: Final = {
    "fetch": "fetches",
    "write": "writes",
    "commit": "commits",
    "transaction": "transactions",
    "group": "group",
    "process": "process",
    "fault": "fault",
}
# These are drawn even if they are empty, since a missing commit is a fact too.
FIXED_LANES: Final = ("fetch", "write", "commit")
COLUMNS: Final = 120  # the moments of a lane that fall into one column share a mark
LINES_MAX: Final = 12  # blows that get a line across all lanes
FLAG_CHARACTERS_MAX: Final = 20
NAME_CHARACTERS_MAX: Final = 13  # of a service beside its lane
INVOLVED_MAX: Final = 3
SERVICES_MAX: Final = 12  # with one lane each; further ones share another
OTHERS: Final = "other services"
TICKS: Final = 4  # intervals between the times on the axis
_TOP, _LANE, _AXIS = 22, 28, 22  # heights in pixels


class _Lane(NamedTuple):
    service: str  # empty for a single service, and for what belongs to none
    kind: str  # empty for all kinds


def timeline(
    drill: DrillResult, services: Sequence[str] = (), involved: Sequence[str] = ()
) -> Element:
    """Return a drill's timeline as a picture, its key events, and a collapsed list of them all."""
    if not drill.timeline:
        return element("p", "No fetch, write or commit was recorded.", class_="muted")
    seen = {_service_of(each) for each in drill.timeline}
    names = [each for each in services if each in seen or each in involved] if services[1:] else []
    detailed = [each for each in names if each in involved][:INVOLVED_MAX]
    plain = [each for each in names if each not in detailed][:SERVICES_MAX]

    def lane_of(moment: Moment) -> _Lane:
        if (service := _service_of(moment)) not in names:
            return _Lane("", moment.kind)
        if service in detailed:
            return _Lane(service, moment.kind)
        return _Lane(service if service in plain else OTHERS, "")

    scale = scale_of(drill.timeline, lambda e: lane_of(e).service if lane_of(e).kind else None)
    own = [lane_of(each) for each in scale.moments]
    fixed = (_Lane(name, kind) for name in (detailed if names else [""]) for kind in FIXED_LANES)
    # The lane for all kinds is the heading of a service with several.
    used = {*own, *fixed, *(_Lane(name, "") for name in detailed)}
    lanes = (_Lane(name, kind) for name in ("", *names, OTHERS) for kind in ("", *LANES))
    picture = _picture(scale, [each for each in lanes if each in used], own, drill.name)
    keys = [
        element("li", *_words(scale.moments[at]), class_=_style(scale.moments[at]))
        for at in scale.keys
    ]
    remarks = ["The axis keeps the order but is not to scale, and shaded gaps are shortened."]
    if drill.moments_left_out:
        further = count_text(drill.moments_left_out, "further moment")
        remarks.append(f"It lacks {further}, so a gap need not have been idle.")
    rows = [element("li", *_words(each), class_=_style(each)) for each in scale.moments]
    summary = element("summary", f"{count_text(len(rows), 'moment')} as text")
    return element(
        "figure",
        picture,
        element("ol", *keys, class_="keys") if keys else None,
        element("details", summary, element("ul", *rows, class_="moments")),
        element("figcaption", " ".join(remarks)),
    )


def _service_of(moment: Moment) -> str:
    """Return the first word of an event's actor. With several services, it names the service."""
    return re.split(r"[\s:/]", moment.actor, maxsplit=1)[0]


def _picture(scale: Scale, lanes: Sequence[_Lane], own: Sequence[_Lane], name: str) -> Element:
    """Draw the timeline as SVG with these `lanes`. `own` has the lane of each event."""
    middles = {lane: _TOP + at * _LANE + _LANE // 2 for at, lane in enumerate(lanes)}
    heights = [middles[each] for each in own]
    bottom = _TOP + len(lanes) * _LANE
    return element(
        "svg",
        *_lanes(middles),
        *_pauses(scale, bottom),
        *_lines(scale, bottom),
        *_marks(scale, heights),
        *_numbers(scale, heights),
        *_ticks(scale, bottom),
        height=str(bottom + _AXIS),
        role="img",
        aria_label=f"The timeline of {name}. Its moments follow as text.",
    )


def _lanes(middles: Mapping[_Lane, int]) -> Iterator[Element]:
    for (service, kind), middle in middles.items():
        y = str(middle)
        if kind or _Lane(service, FIXED_LANES[0]) not in middles:
            yield element("line", x1="0", x2="100%", y1=y, y2=y, class_="lane")
        if kind:
            yield element("text", LANES[kind], x="-16", y=y, class_="lane-name")
            continue
        name, half = one_line(service), NAME_CHARACTERS_MAX // 2
        is_long = len(name) > NAME_CHARACTERS_MAX and service != OTHERS
        shown = f"{name[:half]}…{name[-half:]}" if is_long else name
        yield element(
            "text", shown, element("title", name), x="-16", y=y, class_="lane-name service"
        )


def _pauses(scale: Scale, bottom: int) -> Iterator[Element]:
    for at in scale.pauses:
        left, right = scale.places[at : at + 2]
        seconds = scale.moments[at + 1].time - scale.moments[at].time
        width, height = _percent(right - left), str(bottom - _TOP)
        yield element(
            "rect", x=_percent(left), y=str(_TOP), width=width, height=height, class_="pause"
        )
        x, y = _percent((left + right) / 2), str(_TOP + _LANE)
        yield element("text", f"{seconds:.1f} s", x=x, y=y, class_="pause-name")


def _lines(scale: Scale, bottom: int) -> Iterator[Element]:
    """Draw a vertical line for each fault, signal or failed exit, and label the first failure."""
    if scale.turn is None:
        return
    blows = [at for at, each in enumerate(scale.moments) if is_blow(each)]
    for at in sorted({scale.turn, *blows[:LINES_MAX]}):
        x, style = _percent(scale.places[at]), "blow turn" if at == scale.turn else "blow"
        yield element("line", x1=x, x2=x, y1=str(_TOP - 5), y2=str(bottom), class_=style)
    moment, place = scale.moments[scale.turn], scale.places[scale.turn]
    name = one_line(moment.text if is_blow(moment) else moment.failure or "")
    name = name if len(name) <= FLAG_CHARACTERS_MAX else f"{name[: FLAG_CHARACTERS_MAX - 1]}…"
    yield element("text", name, x=_percent(place), y="8", class_="flag", text_anchor=_anchor(place))


def _marks(scale: Scale, heights: Sequence[int]) -> Iterator[Element]:
    columns: dict[tuple[bool, str, int, int], list[int]] = {}
    for at, moment in enumerate(scale.moments):
        column = round(scale.places[at] * COLUMNS)
        columns.setdefault((_is_bad(moment), moment.kind, heights[at], column), []).append(at)
    # Failures come last and are taller, so that no other mark hides them.
    for (is_bad, _, y, _), (first, *others) in sorted(columns.items()):
        moment, x, half = scale.moments[first], _percent(scale.places[first]), 9 if is_bad else 5
        words = " ".join("".join(each.itertext()) for each in _words(moment))
        title = element("title", words, f" (and {len(others)} more)" if others else None)
        y1, y2 = str(y - half), str(y + half)
        yield element("line", title, x1=x, x2=x, y1=y1, y2=y2, class_=f"mark {_style(moment)}")


def _numbers(scale: Scale, heights: Sequence[int]) -> Iterator[Element]:
    for number, at in enumerate(scale.keys, 1):
        moment = scale.moments[at]
        x, y = _percent(scale.places[at]), str(heights[at])
        parts = element("circle", cx=x, cy=y, r="10"), element("text", str(number), x=x, y=y)
        yield element("g", *parts, class_=f"number {_style(moment)}")


def _ticks(scale: Scale, bottom: int) -> Iterator[Element]:
    """Label the axis with the times of events that are far enough apart, as it is not linear."""
    last = len(scale.places) - 1
    chosen = [0]
    for at, place in enumerate(scale.places):
        is_clear = place - scale.places[chosen[-1]] >= 1 / TICKS
        if is_clear and (at == last or place <= 1 - 1 / TICKS):
            chosen.append(at)
    for at in chosen:
        x, y = _percent(scale.places[at]), str(bottom + 14)
        yield element("line", x1=x, x2=x, y1=str(bottom), y2=str(bottom + 4), class_="lane")
        time = f"{scale.moments[at].time:.3f} s"
        yield element("text", time, x=x, y=y, class_="tick", text_anchor="middle")


def _words(moment: Moment) -> list[Element]:
    failure = None if moment.failure is None else element("b", f": {one_line(moment.failure)}")
    actor = element("span", f" · {one_line(moment.actor)}", class_="muted")
    return [
        element("span", f"{moment.time:.3f} s", class_="time"),
        element("span", moment.kind, class_="kind"),
        element("span", one_line(moment.text), failure, actor),
    ]


def _is_bad(moment: Moment) -> bool:
    return is_blow(moment) or moment.failure is not None


def _style(moment: Moment) -> str:
    return "bad" if _is_bad(moment) else moment.kind


def _anchor(place: float) -> str:
    return "start" if place < 0.15 else "end" if place > 0.75 else "middle"


def _percent(share: float) -> str:
    return f"{share * 100:.2f}%"
