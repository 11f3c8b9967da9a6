"""Defaults for all the brokers of a test run, from the KBROKER_TEST_* variables."""

import os
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.inputs import UserError

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

RELEASE_KEY: Final = "kbroker.release"
CHECK_KEY: Final = "kbroker.check"
ALLOW_KEY: Final = "kbroker.check.allow"
CHAOS_KEY: Final = "kbroker.chaos"
STRICT_KEY: Final = "kbroker.strict"
DRILL_KEY: Final = "kbroker.drill"
DRILL_DIR_KEY: Final = "kbroker.drill.dir"
VARIABLES: Final = {
    RELEASE_KEY: "KBROKER_TEST_RELEASE",
    CHECK_KEY: "KBROKER_TEST_CHECK",
    ALLOW_KEY: "KBROKER_TEST_CHECK_ALLOW",
    CHAOS_KEY: "KBROKER_TEST_CHAOS",
    STRICT_KEY: "KBROKER_TEST_STRICT",
    # `kbroker drill` sets these two for a test suite.
    DRILL_KEY: "KBROKER_TEST_DRILL",
    DRILL_DIR_KEY: "KBROKER_TEST_DRILL_DIR",
}


class Default(NamedTuple):
    """The value of a config key for tests that do not set it."""

    value: str
    source: str  # the variable or option that has set it, for error messages


def defaults_from_variables(environment: Mapping[str, str] | None = None) -> dict[str, Default]:
    """Return the defaults by config key. An empty variable counts as not set."""
    variables = os.environ if environment is None else environment
    return {
        key: Default(value, variable)
        for key, variable in VARIABLES.items()
        if (value := variables.get(variable))
    }


def default_settings(defaults: Mapping[str, Default], replaced: Collection[str]) -> dict[str, str]:
    """Return the defaults, except for the keys in `replaced`. Raises UserError for a bad value.

    The broker would refuse such a value too, but could not say where it comes from.
    """
    used = {key: default for key, default in defaults.items() if key not in replaced}
    for key, (value, source) in used.items():
        # Imported here, so that a run without defaults does not pay for it.
        from kbroker.config import ConfigError
        from kbroker.config.broker_values import OWN_KEYS

        try:
            OWN_KEYS[key].parse(value)
        except ConfigError as error:
            raise UserError(f"{source}: {error}") from None
    return {key: default.value for key, default in used.items()}
