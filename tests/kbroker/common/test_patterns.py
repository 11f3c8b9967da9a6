"""Patterns from requests cannot freeze the broker, and an invalid pattern gets a clear error."""

import re
from itertools import product

import pytest

from kbroker.common.inputs import UserError
from kbroker.common.patterns import Pattern, PatternError
from kbroker.config.client_metrics import ClientMetricsConfig, match_patterns
from kbroker.config.errors import ConfigError
from kbroker.config.files.providers import resolve
from kbroker.container.scripts.line_reader import LineReader
from kbroker.container.scripts.options import topic_pattern
from kbroker.security.authentication.tls.names import PrincipalRules


def test_a_client_metrics_pattern_does_not_backtrack():
    """With Python's `re`, the first match would never end."""
    config = ClientMetricsConfig({"match": "client_id=([a-z]+-?)+x"})
    pattern = match_patterns(config)["client_id"]
    assert not pattern.matches("a" * 30_000)
    assert pattern.matches("a" * 30_000 + "x")


def test_an_invalid_regular_expression_raises_with_a_readable_reason():
    with pytest.raises(PatternError, match=r"^missing \): \(é$") as raised:
        Pattern("(é")
    assert raised.value.reason == "missing closing )"


@pytest.mark.parametrize(
    "expression",
    [
        "(?!a).*",
        "^(?!ab|b$)(?!.*-)(a|b)+$",
        "(?![)(|]|(a)b).+",
        r".*(?<!-a)\Z",
        "(?!b).*(?<!^a)(?<!b|-)$",
        "(?i)(?!A).*(?<!B)",
    ],
)
def test_negative_lookaround_at_either_end_matches_as_in_release_0_1(expression):
    pattern = match_patterns(ClientMetricsConfig({"match": f"client_id={expression}"}))["client_id"]
    for text in map("".join, product(("", "a", "b", "-", ")"), repeat=3)):
        assert pattern.matches(text) == bool(re.fullmatch(expression, text)), text


def test_an_expression_with_a_lone_surrogate_is_invalid():
    with pytest.raises(PatternError, match="UTF-8"):
        Pattern("\udcff")


@pytest.mark.parametrize(
    "expression",
    [
        "*",
        "a{99999999999}",
        "(?a)(?u)a",
        "${TOPIC}",
        "(?P<n>a)",
        "[a&&]",
        r"(a?){2}\1",
        "[" * 5000,
        "(" * 5000,
    ],
    ids=lambda expression: expression[:15],
)
def test_settings_and_scripts_refuse_an_unusable_expression_with_their_own_error(expression):
    settings = {
        "config.providers": "e",
        "config.providers.e.class": "EnvVarConfigProvider",
        "config.providers.e.param.allowlist.pattern": expression,
        "broker.rack": "${e:RACK}",
    }
    with pytest.raises(ConfigError, match=r"allowlist\.pattern: it is not a supported regular"):
        resolve(settings, {})
    with pytest.raises(ValueError, match="is not a supported pattern"):
        PrincipalRules(f"RULE:{expression}/x/")
    with pytest.raises(UserError, match="is an invalid regex"):
        topic_pattern(expression)
    with pytest.raises(UserError, match="is no regular expression"):
        LineReader({"headers.separator": expression})


@pytest.mark.parametrize(
    ("expression", "matching", "other"),
    [
        ("(?iu)É.*", "é1", "e1"),
        ("(?i)(?u)É", "é", "e"),
        ("(?i)AÉ", "aÉ", "aé"),
        (r"\(?<a>", "<a>", "P<a>"),
        ("[(?<a]+", "(a", "P"),
        ("(?<name>[ab])(?<!b)", "a", "b"),
        (r"[a\[][]&]&&", "[]&&", "a"),
        ("[[a]b]", "b", "ab]"),
        ("[a-c&&[^b]]", "c", "b"),
        ("[a||b~~]", "|", "c"),  # Python warns of these in a class
        (r"\p{Lu}\p{IsLatin}", "Éé", "éé"),
        (r"(?u)\w", "e", "é"),
        ("a.", "ab", "a\r"),
        (r"([a-z]*\.?){2}", "a.b", "a.b.c"),
        (".*(?<!(ab){2})", "ab", "abab"),
    ],
)
def test_the_pattern_of_a_script_matches_as_in_java(expression, matching, other):
    assert topic_pattern(expression).fullmatch(matching)
    assert not topic_pattern(expression).fullmatch(other)


def test_the_groups_of_a_header_separator_do_not_become_headers():
    reader = LineReader({"parse.headers": "true", "headers.separator": "(;)|(?<plus>[+])"})
    assert reader.record("a:1;b:2+c:3\tv").headers == [("a", b"1"), ("b", b"2"), ("c", b"3")]


@pytest.mark.parametrize(
    "rule",
    [
        r"^CN=([\w-.]+).*/$1",
        r"^(?:CN=([^,]*))?+.*/$1",
        r"^(?:(?:CN=([^,]*))?(?:OU=\w+)?,?)*$/$1",
        r"^(?=CN=([^,]+)).*/$1",
        r"^(?:CN=(?>([^,]+))).*/$1",
        r"^(?i)cn=([^,]+).*/$1",
        r"\QCN=\E([^,]+).*\z/$1",
        r"CN=\h*(?<all>a(?<n>p)\k<n>[^,]+).*/${all}",
    ],
)
def test_a_mapping_rule_in_javas_syntax_maps_as_in_kafka(rule):
    assert PrincipalRules(f"RULE:{rule}/,DEFAULT").apply("CN=app.one,OU=Shop") == "app.one"


@pytest.mark.parametrize(
    ("expression", "place"),
    [
        ("CN=(a)(b*?)*$", "in a repeated group"),
        ("CN=(a)(?!(b)c).*", "in lookaround"),
        ("CN=(a)(?:(?=(b))c|b)", "in lookaround"),
        ("CN=(a)(?=(?:(b)c|b)($)).*", "in lookaround"),
    ],
)
def test_a_group_that_may_capture_other_text_than_in_java_is_refused_only_if_it_is_used(
    expression, place
):
    assert PrincipalRules(f"RULE:{expression}/$1/").apply("CN=ab") == "a"
    with pytest.raises(ValueError, match=f"group 2 is not supported: it is {place}"):
        PrincipalRules(f"RULE:{expression}/$2/")


@pytest.mark.parametrize(
    ("expression", "cause"),
    [
        ("a++a", "possessive"),
        ("a++a*a", "possessive"),
        ("(a|ab)++c", "possessive"),
        ("(|a)?+b", "possessive"),
        ("(a+?)?+b", "possessive"),
        (r"a$\s", "line break"),
        (r"(?m)(^a\s)+", "line break"),
        ("[a&&]", "without characters after it"),
        ("(^|a){2}", "only in places"),
        pytest.param(r"\x{10ffff}" * 99, "too large", id="sets"),
        pytest.param("(" * 40 + "a" * 2000 + ")*" * 40, "too large", id="nesting"),
    ],
)
def test_a_client_metrics_pattern_beyond_re2_is_refused_with_the_cause(expression, cause):
    with pytest.raises(ConfigError, match=cause):
        match_patterns(ClientMetricsConfig({"match": f"client_id={expression}"}))


@pytest.mark.parametrize(
    ("expression", "matching", "other"),
    [
        ("(?m)^app.*$", "app1", "\napp"),
        ("(?m)^(?!test).*", "app", ""),
        (r"app(?:-\d+)*+", "app-1-22", "app-"),
        ("(eu-|us-)?+app", "eu-app", "eu-us-app"),
        ("[a-z]++.*", "app1", "1"),
        ("a{2}+a", "aaa", "aa"),
        (r"(\d*\.?){3}", "3.9", "1.2.3.4"),
        (r".*(?<!-\d+)", "app-", "app-12"),
        ("(?>replaced),client_id=a", "a", "replaced"),
    ],
)
def test_a_client_metrics_pattern_that_needs_no_backtracking_matches(expression, matching, other):
    pattern = match_patterns(ClientMetricsConfig({"match": f"client_id={expression}"}))["client_id"]
    assert pattern.matches(matching)
    assert not pattern.matches(other)
