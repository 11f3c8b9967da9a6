"""Hypothesis's profiles. `.ci/full` loads this module as a plugin, and chooses `new`."""

from hypothesis import settings

# The same examples each time, so that a failure is due to the change. For others:
# `pytest --hypothesis-profile new`.
settings.register_profile("kbroker", deadline=None, derandomize=True)
# Hypothesis's default is True on a CI service, which it also detects by GITHUB_ACTIONS.
settings.register_profile("new", deadline=None, derandomize=False)
settings.load_profile("kbroker")
