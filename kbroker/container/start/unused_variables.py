"""Reports the variables of other images that have no effect here.

`kbroker serve` reports those that look like keys. It passes over these, because outside a container
they may belong to another program.
"""

import logging
import os
import re
from typing import Final

from kbroker.config.files.image_conventions import java_option_settings
from kbroker.local.variables.environment import is_of_bitnami, read_environment

from .log_levels import levels_of

_WITHOUT_EFFECT: Final = re.compile(
    r"KAFKA_((JMX|LOG4J|TOOLS_LOG4J)_\w+|(HEAP|GC_LOG|JVM_PERFORMANCE)_OPTS|DEBUG)"
    r"|KAFKA_(ZOOKEEPER_(USER|PASSWORD|PROTOCOL|TLS_\w+)|CLIENT_(LISTENER_NAME|SASL_MECHANISM))"
    r"(_FILE)?|(LOG4J|CONFLUENT)_\w+|JMX_PORT|EXTRA_ARGS|JAVA_TOOL_OPTIONS|CLASSPATH|BITNAMI_DEBUG"
)
_OLD_LOGIN: Final = re.compile(r"KAFKA_BROKER_(USER|PASSWORD)(_FILE)?")
_VOTERS: Final = "KAFKA_CONTROLLER_QUORUM_VOTERS"

log = logging.getLogger("kbroker.image")


def report_unused_variables() -> None:
    """Warn of the variables for Java, ZooKeeper and Confluent's additions, without their values."""
    reads_logins = any(map(is_of_bitnami, os.environ))
    names = [
        name
        for name, text in sorted(os.environ.items())
        if text
        and (_WITHOUT_EFFECT.fullmatch(name) or _is_unread_login(name, reads_logins))
        and not levels_of(name)
    ]
    for option in os.environ.get("KAFKA_OPTS", "").split():
        name = re.match(r"-[\w.]+", option.strip("\"'"))
        if name and not java_option_settings({"KAFKA_OPTS": option}):
            names.append(f"{name[0]} in KAFKA_OPTS")
    if names:
        log.warning("these variables have no effect in this image: %s", ", ".join(names))


def _is_unread_login(name: str, reads_logins: bool) -> bool:
    return not reads_logins and _OLD_LOGIN.fullmatch(name) is not None


def drop_variables(file: str, *, keeps_voters: bool) -> None:
    """Remove the variables that set keys, as Bitnami's image ignores them if `file` is mounted.

    Those for kbroker's own keys stay, and so may the voters that take the place of ZooKeeper.
    Raises ConfigError.
    """
    of_keys = read_environment(os.environ).variables
    names = {name for key, name in of_keys.items() if not key.startswith("kbroker.")}
    names |= {name for name in os.environ if is_of_bitnami(name)}
    if keeps_voters:
        names.discard(_VOTERS)
    for name in names:
        del os.environ[name]
    if names:
        listed = ", ".join(sorted(names))
        log.warning("as in Bitnami's image, %s takes the place of: %s", file, listed)
