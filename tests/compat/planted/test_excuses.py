"""A broker's settings excuse the differences that they cause, and hide no bug."""

import re

import pytest

from kbroker.compat.command.excuses import EXCUSED
from kbroker.compat.command.pytest_checks import SUITE
from kbroker.compat.reports.areas import area_of_api
from tests.compat.command.running import checks, compat
from tests.compat.ordinary_settings import ORDINARY

from .bugs import BUGS, PRODUCED, each, replace_error
from .proxy import behind_proxy
from .selections import TOGETHER

pytestmark = pytest.mark.slow


def open_transactions_are_shown(call):
    call.request.isolation_level = 0
    yield


def corrupt_batches_are_acknowledged(call):
    yield
    replace_error(each(call.response, PRODUCED), "CORRUPT_MESSAGE", "NONE")


@pytest.mark.parametrize(
    ("settings", "plant", "check"),
    [
        (
            {"transaction.max.timeout.ms": "3600000"},
            ("Fetch", open_transactions_are_shown),
            "read_committed/test_read_committed_returns_nothing_past_the_last_stable_offset",
        ),
        (
            {"compression.type": "gzip"},
            ("Produce", corrupt_batches_are_acknowledged),
            "produce_limits/test_a_corrupt_batch_does_not_fail_another_partition_in_the_request",
        ),
    ],
    ids=["open transactions", "corrupt batches"],
)
def test_a_setting_does_not_excuse_a_bug(new_broker, tmp_path, settings, plant, check):
    with behind_proxy(lambda more: new_broker(more | settings), [plant], {}) as bootstrap:
        ended = compat(tmp_path, bootstrap, *checks(f"behaviour.{check}"))
    assert ended.status == 1, ended.out + ended.err
    assert [one["severity"] for one in ended.report["findings"]] == ["risks data"]
    assert EXCUSED not in ended.out


@pytest.mark.full
@pytest.mark.parametrize("name", ORDINARY)
def test_ordinary_settings_hide_no_bug_of_their_areas(new_broker, tmp_path, name):
    ordinary = ORDINARY[name]
    areas = [one for one in ordinary.areas.split(",") if one not in ordinary.turned_off]
    bugs = {one: BUGS[one] for one in TOGETHER if area_of_api(BUGS[one].apis[0]) in areas}
    plants = [(api, one.plant) for one in bugs.values() for api in one.apis]

    def set_up(more):
        broker = new_broker(more | ordinary.settings)
        started.append(broker)
        return broker

    started = []
    with behind_proxy(set_up, plants, {}) as bootstrap:
        ordinary.set_levels(started[0])
        baseline = SUITE / "kbroker-baseline.toml"
        ended = compat(tmp_path, bootstrap, "--baseline", baseline, "--area", ",".join(areas))
    assert ended.status == 1, ended.out + ended.err
    said = [
        f"{one['title']}. {one['why']}" for one in ended.report["findings"] if not one["accepted"]
    ]
    titles = {name: one.title for name, one in bugs.items()} | ordinary.titles
    hidden = [one for one in bugs if not any(re.search(titles[one], text) for text in said)]
    assert hidden == [], ended.out
