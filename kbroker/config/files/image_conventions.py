"""The conventions of Apache Kafka's image that a node and a client must know.

The variables that only configure a start are in `kbroker.local.variables`.
"""

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

IMAGE_CLUSTER_ID: Final = "5L6g3nShT-eMCtK--X86sw"  # the default of Apache's image
_JAVA_OPTIONS: Final = {
    "-Djava.security.auth.login.config": "kbroker.jaas.file",
    "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls": "kbroker.oauthbearer.allowed.urls",
}


def java_option_settings(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the keys that stand for the Java system properties in KAFKA_OPTS."""
    settings = {}
    for option in environment.get("KAFKA_OPTS", "").split():
        name, _, value = option.strip("\"'").partition("=")
        if name in _JAVA_OPTIONS:
            # A second "=" tells Java to read no other JAAS file.
            settings[_JAVA_OPTIONS[name]] = value.removeprefix("=").strip("\"'")
    return settings
