"""Renders pages of samples in Prometheus's text format, one page in each turn."""

from collections import defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

import trio
from prometheus_client import Metric, generate_latest
from prometheus_client.registry import Collector

from kbroker.broker.metrics.families import FAMILIES
from kbroker.broker.metrics.pages import samples_in

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.broker.metrics.families import Sample

_BY_NAME: Final = {each.name: each for each in FAMILIES}


class Exposition:
    """The text of one scrape. The format wants all lines of a metric together, below its header."""

    def __init__(self) -> None:
        self._sections = {each.name: _Section(each.name, each.help, each.type) for each in FAMILIES}
        # An alias has no type, since the name of a counter would have to end in _total.
        self._sections |= {
            each.alias: _Section(each.alias, each.help, "unknown")
            for each in FAMILIES
            if each.alias
        }
        # Two nodes can report a series of the cluster during a change, and it must not be repeated.
        self._seen: defaultdict[str, set[str]] = defaultdict(set)

    async def add(self, pages: Iterable[bytes], common: dict[str, str]) -> None:
        """Add pages of samples. Those that describe a node also get the `common` labels."""
        for page in pages:
            await trio.lowlevel.checkpoint()
            self._add_page(samples_in(page), common)

    def text(self) -> bytes:
        return b"".join(piece for each in self._sections.values() for piece in each.pieces)

    def _add_page(self, samples: list[Sample], common: dict[str, str]) -> None:
        by_name: defaultdict[str, list[Sample]] = defaultdict(list)
        for name, suffix, labels, value in samples:
            family = _BY_NAME[name]
            if family.is_of_node:
                labels.update(common)
            elif (series := "\0".join(labels.values())) in self._seen[name]:
                continue
            else:
                self._seen[name].add(series)
            by_name[name].append((name, suffix, labels, value))
            if family.alias:
                by_name[family.alias].append((family.alias, "", labels, value))
        for name, found in by_name.items():
            self._sections[name].add(found)


class _Section:
    """The header and the lines of one metric."""

    def __init__(self, name: str, help_text: str, kind: str) -> None:
        self._description = name, help_text, kind
        self.pieces = [self._rendered([])]

    def add(self, samples: list[Sample]) -> None:
        self.pieces.append(self._rendered(samples).removeprefix(self.pieces[0]))

    def _rendered(self, samples: list[Sample]) -> bytes:
        metric = Metric(*self._description)
        for name, suffix, labels, value in samples:
            metric.add_sample(name + suffix, labels, value)
        return generate_latest(_OneMetric(metric))


@dataclass
class _OneMetric(Collector):
    metric: Metric

    def collect(self) -> Iterable[Metric]:
        return [self.metric]
