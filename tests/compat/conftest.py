"""The fixtures and options of the compatibility suite."""

from kbroker.compat.fixtures import *  # noqa: F403
