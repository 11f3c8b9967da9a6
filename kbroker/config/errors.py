"""The error that this package raises: one sentence with the key, its value and what is wrong."""

import re

# A PEM block, or a secret's assignment, that a missing or stray backslash has put into a value.
_SECRET = (
    r"(?s)-----BEGIN.*?(?:-----END[ A-Z]*+-*+|\Z)"
    r"|(?i:(?<![\w.-])[\w.-]*?(?:password|secret|secret\.key|jaas\.config)\s*+=).+"
)
# In a value, but not in a sentence, any separator of a properties file may follow the secret's key.
_SECRET_LINE = r"(?si)(\.(?:password|secret\.key|keystore\.key|jaas\.config|scram\.users))[=:\s].+"


def without_secrets(text: str) -> str:
    """Return a message with whatever looks like a private key or a password replaced."""
    return re.sub(_SECRET, "[hidden]", text)


class ConfigError(ValueError):
    """A configuration that cannot be used. `str(error)` is Kafka's sentence where Kafka has one."""

    def __init__(self, message: str) -> None:
        super().__init__(without_secrets(message))


def invalid_value(name: str, shown: str, reason: str) -> ConfigError:
    """Build an error worded like Kafka's ConfigException(name, value, message)."""
    shown = re.sub(_SECRET_LINE, r"\1 [hidden]", without_secrets(shown))
    return ConfigError(f"Invalid value {shown} for configuration {name}: {reason}")
