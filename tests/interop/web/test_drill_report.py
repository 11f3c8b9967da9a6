"""The page of `kbroker drill --report` in a browser."""

import pytest

from kbroker.drills.reports.page import html_text
from tests.kbroker.drills.reports.outcomes import AWKWARD, report, report_with

pytestmark = pytest.mark.full


@pytest.mark.parametrize("width", [420, 1280])
def test_long_texts_do_not_make_the_page_wider_than_the_window(page, width):
    page.set_viewport_size({"width": width, "height": 720})
    page.set_content(html_text(report_with("W" * 300 + AWKWARD)))
    assert page.locator("svg").count() == 4
    assert page.locator("script").count() == 0
    assert page.evaluate("document.documentElement.scrollWidth") == width


@pytest.mark.parametrize("width", [390, 1280])
def test_a_label_of_the_grid_does_not_break_within_a_word(page, width):
    names = [f"start.fetch+fault-{each}" for each in range(14)]
    page.set_viewport_size({"width": width, "height": 720})
    page.set_content(html_text(report(is_service=True, untried=[*names, "write+reset"])))
    lines = """label => {
        const range = document.createRange();
        range.selectNodeContents(label);
        return new Set([...range.getClientRects()].map(each => each.top)).size;
    }"""
    assert page.locator("tbody th", has_text="start.fetch").evaluate(lines) == 1
    assert page.evaluate("document.documentElement.scrollWidth") == width


def test_the_page_follows_the_colour_scheme(page):
    page.set_content(html_text(report_with("x")))
    colours = []
    for scheme in ("light", "dark"):
        page.emulate_media(color_scheme=scheme)
        colours.append(page.evaluate("getComputedStyle(document.body).backgroundColor"))
    assert colours == ["rgb(245, 246, 248)", "rgb(16, 20, 24)"]


@pytest.mark.parametrize("width", [390, 1280])
def test_the_bugs_come_before_the_six_cards(page, width):
    page.set_viewport_size({"width": width, "height": 720})
    page.set_content(html_text(report_with("x")))
    failure, cards = (page.locator(each).last.bounding_box() for each in ("article", ".questions"))
    assert failure["y"] < cards["y"]
