"""The fixtures and options of the compatibility suite, and those of this folder."""

from kbroker.compat.fixtures import *  # noqa: F403

from .plugin import pytest_addoption  # noqa: F401
