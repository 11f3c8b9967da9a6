"""The group scenarios on release 3.9 with its new coordinator, which the recording does not use."""

from contextlib import ExitStack

import pytest

from kbroker.common.releases.release import RELEASES
from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.compat.differential.recording import SETTINGS
from kbroker.compat.differential.report import as_text
from kbroker.compat.differential.run import compare_brokers
from kbroker.compat.differential.scenarios import all_scenarios

OLD = RELEASES["3.9"]
TURNED_ON = SETTINGS | {"group.coordinator.rebalance.protocols": "classic,consumer"}
# The new coordinator shows a refused commit's group only if another scenario has written meanwhile.
RACY = ("group_lifetimes.refused_commits", "described: too long metadata")


@pytest.mark.full
@pytest.mark.parametrize(
    ("policy", "modules"),
    [
        ("bidirectional", ("consumer_", "group", "static_members.", "transactions.offsets")),
        ("disabled", ("consumer_migration.",)),
    ],
    ids=["bidirectional", "disabled"],
)
def test_the_preview_of_the_consumer_protocol_responds_as_in_apache_kafka(
    tmp_path, policy, modules
):
    settings = TURNED_ON | {"group.consumer.migration.policy": policy}
    scenarios = [each for each in all_scenarios() if each.name.startswith(modules)]
    with ExitStack() as stack:
        brokers = [
            ApacheKafka(tmp_path / "apache", settings, version=OLD.version),
            Kbroker(tmp_path / "kbroker", settings, release=OLD),
        ]
        for broker in brokers:
            stack.callback(broker.kill)
            broker.start()
        report = compare_brokers(*brokers, scenarios).report
    assert all((each.scenario, each.step) == RACY for each in report.differences), as_text(report)
    assert report.steps > 100
