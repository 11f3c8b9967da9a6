"""The data of the two oldest releases opens whole. test_stored_data.py has the later ones."""

import pytest

from kbroker.testing import broker

from .archives import assert_records_are_whole, unpack
from .record import SETTINGS


@pytest.mark.parametrize("ending", ["stopped", "killed"])
@pytest.mark.parametrize("release", ["987d2f2", "845df91"])
def test_data_of_an_old_release_reads_back_unchanged_and_accepts_new_records(
    tmp_path, release, ending
):
    unpack(release, tmp_path)
    with broker(settings={**SETTINGS, "log.dirs": str(tmp_path / ending)}) as kafka:
        assert_records_are_whole(kafka.bootstrap, tmp_path)
