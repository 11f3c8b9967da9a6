"""Data that an earlier release has seeded starts with its seed, which can then grow."""

import pytest

from kbroker.testing import BrokerFailed, broker

from .archives import unpack
from .seeded import FAILING_LINES, LINES, SETTINGS, write_seed

COUNTS = {"orders": 1, "mixed": 3, "emptied": 0, "exported": 1}


def counts(folder, data, lines, topics=COUNTS):
    settings = {**SETTINGS, "log.dirs": folder / data}
    seed = write_seed(folder / "seed.jsonl", lines)
    with broker(seed=seed, settings=settings, registry=True, in_process=True) as kafka:
        return {each: len(kafka.records(each)) for each in topics}


@pytest.mark.parametrize("grows_at_once", [False, True])
def test_the_seed_of_adb190b_starts_and_only_appended_records_are_written(
    tmp_path, caplog, grows_at_once
):
    unpack("adb190b-seeded", tmp_path)
    if not grows_at_once:
        assert counts(tmp_path, "whole", LINES) == COUNTS
    grown = [*LINES, *({"topic": each, "value": {"id": 2}} for each in COUNTS)]
    for _ in range(2):
        assert counts(tmp_path, "whole", grown) == {name: n + 1 for name, n in COUNTS.items()}
    assert "cannot be compared" not in caplog.text


def test_the_seed_of_adb190b_may_be_written_otherwise_but_not_edited(tmp_path):
    unpack("adb190b-seeded", tmp_path)
    *others, last = LINES
    with pytest.raises(BrokerFailed, match=r"kbroker\.topics\.reseed=exported\. "):
        counts(tmp_path, "whole", [*others, last | {"Value": "Yg=="}])
    assert counts(tmp_path, "whole", [*others, last | {"Offset": 6}]) == COUNTS


def test_a_seed_that_failed_on_adb190b_goes_on_once_it_is_fixed(tmp_path):
    unpack("adb190b-seeded", tmp_path)
    *others, last = FAILING_LINES
    assert counts(tmp_path, "failed", [*others, last | {"value": "b"}], ["t"]) == {"t": 2}
