"""The report as Markdown."""

from kbroker.compat.reports.document import document_of
from kbroker.compat.reports.page import Page, Table, as_markdown

from .runs import EQUAL, KNOWN, UNSUPPORTED, run_of


def test_the_report_has_the_areas_the_differences_and_the_checks_without_a_verdict():
    text = as_markdown(document_of(run_of(EQUAL, KNOWN, UNSUPPORTED), None))
    top, *sections = text.split("\n## ")
    by_heading = dict(each.split("\n", 1) for each in sections)
    assert top.startswith("# b:1 compared with Kafka\n")
    assert list(by_heading) == ["Checks by area", "Differences", "Not supported or not judged"]
    assert "| total | 1 | 1 | 1 | 0 |" in by_heading["Checks by area"]
    assert "base_offset" in by_heading["Differences"]
    assert "| Fetch v18 is not advertised | 1 |" in by_heading["Not supported or not judged"]


def test_the_text_of_a_broker_cannot_end_a_cell_or_add_a_link():
    table = Table("Heading", ["column"], [[("a|b\n[c](d)", "bad")]])
    lines = Page("Title", "Headline", True, tables=[table]).markdown().splitlines()
    assert lines[-3:] == ["| column |", "| --- |", r"| a\|b<br>\[c](d) |"]
