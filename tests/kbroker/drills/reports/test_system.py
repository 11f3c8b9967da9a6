"""The drawing of a system."""

from dataclasses import replace

import pytest

from kbroker.drills.reports.system import SERVICES_MAX, drawing

from .outcomes import AWKWARD, drill, finding, page_of, styled, words
from .systems import CHARGED_TWICE, SHAPES, SHOP, chain, failed, service, system


def boxes_of(figure):
    return {e.findtext("title"): [t.text for t in e.iter("text")] for e in styled(figure, "box")}


def beside_bug(*drills, services=SHOP):
    return drawing(services, system(*drills).bugs[0])


@pytest.mark.parametrize("services", SHAPES.values(), ids=SHAPES)
def test_every_service_topic_and_arrow_is_drawn(services):
    figure = drawing(services)
    names = {f"topic: {name}" for each in services for name in (*each.reads, *each.writes)}
    names |= {f"service: {each.name}" for each in services}
    names |= {f"results: {each.name}" for each in services if each.has_results}
    assert boxes_of(figure).keys() == names
    arrows = sum(len(e.reads + e.writes + e.calls) + e.has_results for e in services)
    assert len(styled(figure, "arrow")) == arrows
    assert len(styled(figure, "call")) == sum(len(each.calls) for each in services)
    assert int(figure.find("div/svg").get("width")) < 1030  # the room on the page


@pytest.mark.parametrize(("services", "count"), [([], 0), (SHOP[:1], 0), (SHOP, 2)])
def test_only_several_services_are_drawn_on_their_own_and_beside_each_bug(services, count):
    page = page_of(system(failed("orders:commit+sigkill", CHARGED_TWICE), services=services))
    assert len(styled(page, "system")) == count


def test_a_bug_marks_the_fault_the_allowed_duplicate_the_blame_and_the_harm_in_words():
    figure = beside_bug(failed("orders:commit+sigkill", CHARGED_TWICE))
    assert [each for each in boxes_of(figure).values() if each[1:]] == [
        ["orders", "takes the input", "! hit by the fault"],
        ["payments", "links: db", "✕ to blame"],
        ["placed", "duplicated, as it may be"],
        ["results", "✕ duplicated here"],
    ]
    told = (
        "The fault hit orders. A record was duplicated in placed, as it may be. payments is to "
        "blame. Results of payments are duplicated."
    )
    assert figure.findtext("p") == told
    assert figure.find("div/svg").get("aria-label").endswith(told)


def test_an_invariant_and_a_topic_that_the_baseline_run_has_not_seen_are_marked_too():
    wrong = finding("wrong", service="shipping", sources=["--invariant", "refunds"])
    figure = beside_bug(failed("write+down:lasts=8s", wrong))
    assert boxes_of(figure)["invariant: invariant"] == ["invariant", "✕ does not hold"]
    assert boxes_of(figure)["topic: refunds"] == ["refunds", "✕ wrong here"]
    assert "The fault hit the whole system." in words(figure)
    assert "fault" not in words(beside_bug(drill("baseline", wrong)))


def test_the_text_says_all_that_is_drawn():
    assert [each.text for each in drawing(SHAPES["saga"]).iter("li")][:2] == [
        "orders takes the input; reads requests, paid and reserved; writes placed; has links "
        "to db.",
        "payments reads placed; writes paid; calls stock; has results.",
    ]


def test_topics_with_the_same_writers_and_readers_share_a_box_unless_they_are_marked():
    services = [service("a", writes="t1 t2 t3 t4 t5 t6"), service("b", "t1 t2 t3 t4 t5 t6")]
    figure = beside_bug(drill("baseline", finding("lost", sources=["t6"])), services=services)
    assert list(boxes_of(figure).values())[2:] == [
        ["t6", "✕ lost here"],
        ["t1", "t2", "t3", "and 2 more"],
    ]


def test_too_large_a_system_keeps_what_is_marked_and_counts_the_rest():
    lost = finding("lost", service="step70", sources=["step-t71"])
    figure = beside_bug(failed("step40:commit+sigkill", lost), services=chain(80))
    assert len(styled(figure, "of-service")) == SERVICES_MAX
    assert {"service: step40", "service: step69", "topic: step-t71"} <= boxes_of(figure).keys()
    assert "Not drawn: 64 services and 62 topics." in words(figure)
    assert "and 30 more, which the JSON report has" in words(figure)


def test_long_names_keep_their_ends():
    figure = drawing([service("a", "shop.orders.payment-requested.v1"), service("x" * 99 + "1")])
    assert list(boxes_of(figure).values())[1:] == [
        ["x" * 26, "…" + "x" * 24 + "1"],
        ["shop.orders.", "payment-requested.v1"],
    ]


def test_users_names_stay_text():
    lists = dict.fromkeys(("reads", "writes", "links"), (AWKWARD,))
    services = [replace(SHOP[1], name=AWKWARD, **lists), replace(SHOP[0], calls=[AWKWARD])]
    lost = finding("lost", service=AWKWARD, sources=[AWKWARD], duplicated_in=[f"{AWKWARD}2"])
    outcome = system(failed("orders:commit+sigkill", lost), services=services, never_hit=[AWKWARD])
    page = page_of(outcome)
    assert page.find(".//script") is None
    assert words(page).isprintable()
    assert "<script>x</script>" in words(styled(page, "blamed")[0])
