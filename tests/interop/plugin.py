"""The options and the order of kbroker's own tests with other projects' software."""

import sys
from typing import TYPE_CHECKING

from kbroker.compat import fixtures, plugin

if TYPE_CHECKING:
    import pytest

LONGEST = {"image", "libraries", "replication", "outages", "guides", "differential", "files"}


def pytest_addoption(parser: pytest.Parser, pluginmanager: pytest.PytestPluginManager) -> None:
    """Register this module, and the suite's plugin. A conftest.py imports this hook."""
    fixtures.pytest_addoption(pluginmanager)
    if not pluginmanager.is_registered(sys.modules[__name__]):
        pluginmanager.register(sys.modules[__name__])  # which calls this hook again
        parser.getgroup("compat").addoption(
            "--kills", type=int, help="how often the crash tests kill a broker"
        )
        parser.getgroup("compat").addoption(
            "--rounds", type=int, default=1, help="how often each correct service is drilled"
        )
        parser.getgroup("compat").addoption(
            "--minutes", type=float, default=5, help="how long leaders move between the brokers"
        )


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Start the longest tests first, so that xdist's workers finish together."""
    items.sort(key=lambda item: not (plugin.uses_suite(item) and item.path.parent.name in LONGEST))
