"""The scripts of the guides count what they claim, and their pages show what they print."""

from typing import TYPE_CHECKING

import pytest

from tests.interop.guides.pages import page_of, run, scripts, shown, wording

if TYPE_CHECKING:
    from pathlib import Path

FEWER = {"backlog": ["100000"]}  # records


@pytest.mark.own_broker
@pytest.mark.parametrize("script", scripts(), ids=lambda script: script.stem)
def test_each_guide_page_shows_what_its_script_prints(script: Path) -> None:
    printed = run(script, FEWER.get(script.stem, []))
    page = page_of(script).read_text()
    assert [wording(each) for each in shown(page)] == [wording(each) for each in printed]
