import pytest

from kbroker.compat.kit import caches
from kbroker.compat.kit.caches import fill_once
from kbroker.compat.kit.waiting import WaitTimeout


def test_a_folder_is_filled_again_only_if_its_fill_was_interrupted(tmp_path):
    folder, calls = tmp_path / "cache/jars", []

    with pytest.raises(ZeroDivisionError):
        fill_once(folder, lambda: 1 / 0)
    for number in (1, 2):
        assert fill_once(folder, lambda number=number: calls.append(number)) == folder

    assert calls == [1]


def test_the_wait_for_another_fill_ends_with_an_error_that_names_the_folder(tmp_path, monkeypatch):
    monkeypatch.setattr(caches, "FILL_S_MAX", 0)
    folder = tmp_path / "jars"

    with pytest.raises(WaitTimeout, match=r"another process is filling .*jars"):
        fill_once(folder, lambda: fill_once(folder, pytest.fail))
