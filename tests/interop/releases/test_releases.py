"""The committed facts of each release against the release itself."""

from importlib import import_module

import pytest

from kbroker.common.releases.release import RELEASES, Release
from tests.interop.releases.__main__ import FOLDER
from tests.interop.releases.facts import facts_of
from tests.interop.releases.module import module_name, module_text, next_module, tables_of


@pytest.mark.full
@pytest.mark.parametrize("release", RELEASES.values(), ids=str)
def test_the_committed_release_modules_match_the_data_extracted_from_kafka(
    release: Release,
) -> None:
    version, name = release.version, module_name(release.version)
    tables = tables_of(facts_of(version))
    module = import_module(f"kbroker.common.releases.{name}")
    assert {each: getattr(module, each) for each in tables} == tables
    assert (FOLDER / f"{name}.py").read_text() == module_text(version, tables, next_module(version))
