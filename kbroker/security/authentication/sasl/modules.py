"""Finds the JAAS options of a mechanism, in the order of Kafka's JaasContext."""

import re
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from kbroker.common.text import decode_text, printable
from kbroker.config import BrokerConfig, ConfigError

from .jaas import JaasError, LoginModule, parse_module, parse_sections

if TYPE_CHECKING:
    from kbroker.config.definition.key import Key
    from kbroker.security.authentication.settings import SecuritySettings

PLAIN: Final = "PLAIN"
OAUTHBEARER: Final = "OAUTHBEARER"
JAVA_PACKAGE: Final = "org.apache.kafka.common.security"
LOGIN_MODULES: Final = {
    PLAIN: f"{JAVA_PACKAGE}.plain.PlainLoginModule",
    "SCRAM-SHA-256": f"{JAVA_PACKAGE}.scram.ScramLoginModule",
    "SCRAM-SHA-512": f"{JAVA_PACKAGE}.scram.ScramLoginModule",
    OAUTHBEARER: f"{JAVA_PACKAGE}.oauthbearer.OAuthBearerLoginModule",
}
CLIENT_SECTIONS: Final = ("KafkaClient",)


@dataclass(frozen=True, slots=True)
class Jaas:
    """The login modules that apply to a mechanism, and the key that they came from."""

    source: str
    modules: list[LoginModule] = field(default_factory=list)

    def options(self, mechanism: str) -> dict[str, str]:
        """Return the options of the mechanism's module. Raises ConfigError if there is none."""
        name = LOGIN_MODULES[mechanism]
        found = [each for each in self.modules if each.name == name]
        if not found:
            raise self.error(f"{mechanism} needs a JAAS entry for {name}")
        return {key: value for each in reversed(found) for key, value in each.options.items()}

    def error(self, reason: object) -> ConfigError:
        return ConfigError(f"Invalid configuration {self.source}: {reason}.")


def server_sections(listener: str) -> tuple[str, ...]:
    """Return the sections of a JAAS file that a listener uses, best first."""
    return f"{listener.lower()}.KafkaServer", "KafkaServer"


def check_mechanism(settings: SecuritySettings, key: Key[Any], mechanism: str) -> None:
    """Raise ConfigError unless kbroker has the mechanism, which `key` names."""
    if mechanism not in LOGIN_MODULES:
        name = "GSSAPI (Kerberos), the default," if mechanism == "GSSAPI" else mechanism
        raise settings.error(key, f"{name} is not supported; use {', '.join(LOGIN_MODULES)}")


def find_jaas(settings: SecuritySettings, sections: tuple[str, ...]) -> Jaas:
    """Return the module in `sasl.jaas.config`, or else the first of `sections` in the JAAS file.

    Raises ConfigError if the text is malformed or names a module that kbroker does not have.
    """
    own, key = settings.only_prefixed(), BrokerConfig.sasl_jaas_config
    jaas = Jaas(own.name(key))
    try:
        if text := own[key]:
            jaas.modules.append(parse_module(text))
        elif path := settings[BrokerConfig.kbroker_jaas_file]:
            jaas = Jaas(f"{BrokerConfig.kbroker_jaas_file.name} ({path}, {' or '.join(sections)})")
            jaas.modules.extend(_section(settings, sections))
    except (JaasError, UnicodeError) as error:
        raise jaas.error(str(error).removesuffix(".")) from error
    for module in jaas.modules:
        if module.name not in LOGIN_MODULES.values():
            raise jaas.error(f"kbroker cannot run the login module {module.name}")
    return jaas


def _section(settings: SecuritySettings, names: tuple[str, ...]) -> list[LoginModule]:
    # Comments, and the sections of other programs, may be in any encoding.
    text = decode_text(settings.read(BrokerConfig.kbroker_jaas_file), "surrogateescape")
    sections = parse_sections(text)
    modules = next((sections[name] for name in names if name in sections), [])
    for module in modules:
        for option, value in module.options.items():
            if re.search(r"[\udc80-\udcff]", option + value):
                raise JaasError(f"{printable(option)} is not UTF-8. Save the file as UTF-8")
            # Taken literally, the placeholder would become a password that anyone can guess.
            if re.search(r"\$\{[^{}]+\}", value):
                raise JaasError(f"{option} uses a Java system property, which is not expanded")
    return modules
