"""Derives a principal's name from a certificate, exactly as Java writes it: ACLs compare the text.

Source: X500Principal.getName (RFC 2253) and Kafka's SslPrincipalMapper (KIP-371).
"""

import re
from dataclasses import dataclass
from typing import Final

from cryptography import x509
from cryptography.x509.oid import NameOID

from kbroker.common.patterns import PatternError
from kbroker.config.parsers.java_patterns import compile_trusted, replace_all
from kbroker.security.authentication.errors import AuthenticationError

from . import der

_KEYWORDS: Final = {
    NameOID.COMMON_NAME: "CN",
    NameOID.COUNTRY_NAME: "C",
    NameOID.DOMAIN_COMPONENT: "DC",
    NameOID.LOCALITY_NAME: "L",
    NameOID.ORGANIZATION_NAME: "O",
    NameOID.ORGANIZATIONAL_UNIT_NAME: "OU",
    NameOID.STATE_OR_PROVINCE_NAME: "ST",
    NameOID.STREET_ADDRESS: "STREET",
    NameOID.USER_ID: "UID",
}
_ESCAPED: Final = re.compile(r'[,=+<>#;"\\]|\A[ \r]+|[ \r]+\Z')
_RULE: Final = re.compile(
    r"(?:DEFAULT|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))?\s*(?:,\s*|\Z)"
)
_REFERENCE: Final = re.compile(r"\\(.)|\$([0-9]+)|\$\{(\w+)\}")


def distinguished_name(name: x509.Name) -> str:
    """Return a name in Java's form, such as `CN=alice,O=Example`."""
    return ",".join("+".join(map(_attribute_text, part)) for part in reversed(name.rdns))


def _attribute_text(attribute: x509.NameAttribute[str | bytes]) -> str:
    keyword = _KEYWORDS.get(attribute.oid)
    if keyword is None or isinstance(attribute.value, bytes):
        (part,) = der.children(x509.Name([attribute]).public_bytes())
        _, value = der.children(der.content(part))
        return f"{keyword or attribute.oid.dotted_string}=#{value.hex()}"
    escaped = _ESCAPED.sub(lambda match: "".join("\\" + each for each in match[0]), attribute.value)
    return keyword + "=" + escaped.replace("\0", "\\00")


class PrincipalRules:
    """The rules of `ssl.principal.mapping.rules`."""

    def __init__(self, text: str) -> None:
        """Parse the mapping rules. Raises ValueError if a rule is malformed."""
        self._rules: list[_Rule | None] = []  # None is DEFAULT
        rest = text.strip()
        while rest:
            match = _RULE.match(rest)
            if match is None:
                raise ValueError(f"expected DEFAULT or RULE:pattern/replacement/[LU] at {rest!r}")
            if match[1] is not None:
                self._rules.append(_Rule(_compile(match[1], match[2]), match[2], match[3]))
            elif rest.startswith("DEFAULT"):
                self._rules.append(None)
            rest = rest[match.end() :]

    def apply(self, name: str) -> str:
        """Map a distinguished name. Raises AuthenticationError if no rule matches all of it."""
        for rule in self._rules:
            if rule is None:
                return name
            if rule.pattern.fullmatch(name):
                return rule.apply(name)
        raise AuthenticationError(f"no rule of ssl.principal.mapping.rules matches {name!r}")


@dataclass(frozen=True, slots=True)
class _Rule:
    pattern: re.Pattern[str]
    replacement: str
    case: str

    def apply(self, name: str) -> str:
        def expand(match: re.Match[str]) -> str:
            return _REFERENCE.sub(lambda each: _expand(each, match), self.replacement)

        mapped = replace_all(self.pattern, name, expand)
        return {"L": mapped.lower(), "U": mapped.upper()}.get(self.case, mapped)


def _expand(reference: re.Match[str], match: re.Match[str]) -> str:
    number, text = _resolve(reference, match.re)
    return text if number is None else (match[number] or "") + text


def _resolve(reference: re.Match[str], pattern: re.Pattern[str]) -> tuple[int | None, str]:
    """Return the group that a part of a replacement names, if any, and the text after it."""
    escaped, digits, group_name = reference.groups()
    if escaped:
        return None, escaped
    if group_name:
        if group_name not in pattern.groupindex:
            raise PatternError(f"it has no group named {group_name}")
        return pattern.groupindex[group_name], ""
    # Java takes as many digits as name a group. Kafka keeps a reference to no group as text.
    for size in range(len(digits), 0, -1):
        if int(digits[:size]) <= pattern.groups:
            return int(digits[:size]), digits[size:]
    return None, reference[0]


def _compile(java_pattern: str, replacement: str) -> re.Pattern[str]:
    try:
        pattern = compile_trusted(java_pattern)
        numbers = (_resolve(each, pattern)[0] for each in _REFERENCE.finditer(replacement))
        return compile_trusted(java_pattern, used_groups=set(filter(None, numbers)))
    except PatternError as error:
        raise ValueError(f"{java_pattern!r} is not a supported pattern: {error}") from error
