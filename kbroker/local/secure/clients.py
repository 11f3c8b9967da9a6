"""The settings with which stock clients log in to a secure local broker.

A test's process uses this module, so it imports nothing of the broker.
"""

from typing import Final

from . import ADMIN

COMMAND_CONFIG_VARIABLE: Final = "KBROKER_COMMAND_CONFIG"
CA_FILE: Final = "ca.pem"
MECHANISM: Final = "SCRAM-SHA-256"


def command_config(directory: str, user: str = ADMIN) -> str:
    """Return the path of a user's properties for Java's clients and for `--command-config`."""
    return f"{directory}/{user}.properties"


def login_settings(directory: str, user: str, password: str) -> dict[str, dict[str, str]]:
    """Return a user's settings for each kind of client. The password must need no escapes."""
    ca = f"{directory}/{CA_FILE}"
    return {
        "java": {
            "security.protocol": "SASL_SSL",
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": ca,
            "sasl.mechanism": MECHANISM,
            "sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required "
            f'username="{user}" password="{password}";',
        },
        "librdkafka": {
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": ca,
            "sasl.mechanism": MECHANISM,
            "sasl.username": user,
            "sasl.password": password,
        },
        "kafka-python": {
            "security_protocol": "SASL_SSL",
            "ssl_cafile": ca,
            "sasl_mechanism": MECHANISM,
            "sasl_plain_username": user,
            "sasl_plain_password": password,
        },
    }
