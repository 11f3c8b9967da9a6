"""Builds the reports of systems of several shapes."""

from dataclasses import replace

from kbroker.drills.report_types import ServiceResult, StoryLine

from .outcomes import drill, finding, moment, report, scenarios


def service(name, reads="", writes="", calls="", links="", has_results=False, takes_input=False):
    lists = {"reads": reads, "writes": writes, "calls": calls, "links": links}
    fields = {key: names.split() for key, names in lists.items()}
    return ServiceResult(name=name, has_results=has_results, takes_input=takes_input, **fields)


def chain(count, name="step"):
    return [
        service(f"{name}{at}", f"{name}-t{at}", f"{name}-t{at + 1}", takes_input=not at)
        for at in range(count)
    ]


SHOP = [
    service("orders", "requests", "placed", takes_input=True),
    service("payments", "placed", "paid", links="db", has_results=True),
    service("shipping", "paid", "shipped"),
]
_PARTS = ("payments", "stock", "shipping", "fraud", "tax", "mail", "loyalty", "invoices")
_PARTS += ("customs", "returns", "audit")
SHAPES = {
    "shop": SHOP,
    "chain": chain(12),
    "long names": chain(3, "com.example.retail.fulfilment.order-lifecycle-events.version-"),
    "fan-out": [SHOP[0], *(service(e, "placed", f"{e}-done") for e in _PARTS)],
    "join": [
        *(service(e, f"{e}-in", f"{e}-out", takes_input=True) for e in _PARTS),
        service("orders", " ".join(f"{e}-out" for e in _PARTS), "joined", has_results=True),
    ],
    "saga": [
        service("orders", "requests paid reserved", "placed", links="db", takes_input=True),
        service("payments", "placed", "paid", calls="stock", has_results=True),
        service("stock", "placed paid stock-log", "reserved stock-log", has_results=True),
    ],
    "large saga": [
        service(
            "orders", "in replies", " ".join(f"{e}-commands" for e in _PARTS), takes_input=True
        ),
        *(service(e, f"{e}-commands", "replies") for e in _PARTS),
    ],
}
CHARGED_TWICE = finding(
    "duplicated",
    service="payments",
    sources=["payments:results"],
    duplicated_in=["placed"],
    headline="o17 was charged twice.",
    story=[
        StoryLine(time=0.2, text="orders: wrote it to placed"),
        StoryLine(time=0.3, text="orders: was killed", is_fault=True),
        StoryLine(time=1.4, text="orders: wrote it to placed again, as it may"),
        StoryLine(time=1.5, text="payments: fetched it again"),
    ],
)
TIMELINE = [
    *(moment(0.1, kind, actor="orders: app") for kind in ("fetch", "write")),
    moment(0.2, "fetch", actor="payments: app"),
    moment(0.25, "commit", actor="shipping: app"),
    moment(0.3, "process", "SIGKILL", actor="orders: instance 1"),
    moment(0.35, "fault", "the commit is reset", actor="kbroker"),
    moment(0.4, "write", actor="orders: app"),
    moment(0.5, "fetch", actor="payments: app"),
    moment(0.6, "fetch", actor="shipping: app"),
]


def failed(scenario, *findings):
    return drill(scenario, *findings, scenarios=scenarios(failed=scenario), timeline=TIMELINE)


def system(*drills, services=SHOP, **fields):
    return replace(report(*drills, command=(), is_service=True), services=list(services), **fields)
