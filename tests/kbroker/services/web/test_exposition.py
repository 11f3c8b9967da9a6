"""Pages of samples become one valid text, a page in each turn."""

from collections import Counter

from prometheus_client.parser import text_string_to_metric_families

from kbroker.broker.metrics import families
from kbroker.broker.metrics.pages import page_of
from kbroker.services.web.exposition import Exposition
from tests.kbroker.broker.turn_probe import at_each_turn


def lines(exposition, start):
    return [each for each in exposition.text().decode().splitlines() if each.startswith(start)]


async def test_a_series_of_the_cluster_that_two_nodes_report_is_served_once():
    places = [("t", "11"), ("t1", "1")]
    samples = [
        family.sample(7, topic=topic, partition=index)
        for family in (families.CURRENT_OFFSET, families.OLDEST_OFFSET)
        for topic, index in places
    ]
    exposition = Exposition()
    for node in "12":
        await exposition.add([page_of([*samples, families.LEADERS.sample(2)])], {"node": node})
    for name in (families.CURRENT_OFFSET.name, families.OLDEST_OFFSET.name):
        expected = [f'{name}{{partition="{index}",topic="{topic}"}} 7.0' for topic, index in places]
        assert lines(exposition, name) == expected
    name = families.LEADERS.name
    assert lines(exposition, name) == [f'{name}{{node="{node}"}} 2.0' for node in "12"]


async def test_the_lines_of_a_metric_from_several_pages_follow_its_only_header():
    exposition, family = Exposition(), families.BYTES_IN
    pages = [
        page_of([family.sample(1, topic=t), families.LOG_END.sample(1, topic=t)]) for t in "ab"
    ]
    counts = await at_each_turn(
        exposition.add(pages, {"node": "1"}), lambda: len(lines(exposition, families.LOG_END.name))
    )
    assert counts == [0, 0, 1, 2]
    text = exposition.text().decode()
    for name, kind in [(f"{family.name}_total", "counter"), (family.alias, "untyped")]:
        samples = "".join(f'{name}{{node="1",topic="{topic}"}} 1.0\n' for topic in "ab")
        assert f"# HELP {name} {family.help}\n# TYPE {name} {kind}\n{samples}# HELP" in text
    names = Counter(each.name for each in text_string_to_metric_families(text))
    assert set(names.values()) == {1}
