"""The keys, variables, rules, routes and other names in the manual exist in the code."""

import inspect
import re
import tomllib
from functools import cache

import pytest

from kbroker.broker.metrics.families import FAMILIES
from kbroker.cli.shared.options.http_options import DEFAULT_PORTS
from kbroker.common.releases.release import RELEASES
from kbroker.config.topic import GROUP_KEYS, TOPIC_KEYS
from kbroker.config.unknown_keys import is_known, is_of_plugin
from kbroker.drills.faults.definitions import FAULTS
from kbroker.harness.check.rules import RULES
from kbroker.harness.control.operations import OPERATIONS
from kbroker.harness.control.signatures import http_path
from kbroker.local.variables.environment import _OF_BITNAMI
from kbroker.testing.faults import Faults
from tests.manual import PRODUCT, ROOT, blocks, found_in, source, spans, user_pages

OF_IMAGES = ("kbroker/container/", "kbroker/local/variables/")
NAME = re.compile(r"[A-Za-z_][\w.-]*\w")
KEY = r"[a-z][a-z0-9]*(?:\.[a-z0-9_]+)+"
# Names of other software that our code and its tests have no reason to mention.
FOREIGN = {"ControlKey", "EnableSASL", "ListenAddrs", "MoveTopicPartition", "NumBrokers"}
FOREIGN |= {"SeedTopics", "Superuser", "ServiceConnection", "zookeeperPort", "setupFiles"}
FOREIGN |= {"statestore.cache.max.bytes", "basic.auth.credentials.source", "basic.auth.user.info"}
FOREIGN |= {"kafka-avro-console-consumer", "kafka-controller", "freeze_time"}
FOREIGN |= {"kubernetes_pod_name", "strimzi_io_cluster", "allow_auto_create_topics"}
FOREIGN |= {"AIOKAFKA_NO_EXTENSIONS", "pass_env", "globalPassThroughEnv", "setUpClass"}
FOREIGN |= {"AddConsumeTopics", "PurgeTopicsFromClient", "TransactionManager"}
FOREIGN |= {"metadata.recovery.strategy", "abseil-cpp", "anyio", "pytest.mark.anyio"}
FOREIGN |= {"spring.kafka.global.embedded.enabled"}
# Names that the code joins from parts.
JOINED = {"__dlq.errors.offset", "__dlq.errors.topic", "__key_schema_id", "dlt"}
JOINED |= {"value_branches", "value_schema_id"}
JOINED |= {"BACKWARD_TRANSITIVE", "FORWARD_TRANSITIVE", "FULL_TRANSITIVE"}
# Files, dotted names with a placeholder or a class, and names that other tests look up.
NOT_LOOKED_UP = re.compile(
    r".*\.(json|yml|sh|conf|log)|(?=.*\.).*[A-Z].*"
    r"|(KAFKA_|KBROKER_|kafka(_cluster)?\.|kbroker\.testing).*"
)


@cache
def vocabulary():
    """Return the names in the product, its examples and its tests with other software."""
    found = set(NAME.findall(source(*PRODUCT, "docs/", "tests/interop/", "tests/bench/")))
    found |= {part for name in found for part in name.split(".")}
    metrics = {each.name + suffix for each in FAMILIES for suffix in ("", "_total")}
    return found | metrics | FOREIGN | JOINED


def is_key(name):
    return is_known(name) or is_of_plugin(name) or name in TOPIC_KEYS or name in GROUP_KEYS


@pytest.mark.slow
def test_every_name_that_is_a_span_of_its_own_occurs_in_the_code_or_in_a_block_of_its_page():
    unknown, seen = set(), 0
    for page, text in user_pages().items():
        shown = set(NAME.findall(" ".join(re.findall(r"(?s)```.*?```", text))))
        for span in spans(text):
            if found := re.fullmatch(rf"@?({NAME.pattern})(?:=.*|\(.*\))?", span):
                seen += 1
                name = found[1]
                if not (
                    name in vocabulary()
                    or name in {*shown, *FAULTS}
                    or NOT_LOOKED_UP.fullmatch(name)
                ):
                    unknown.add((page, name))
    assert seen > 500
    assert sorted(unknown) == []


def test_every_key_that_an_example_gives_to_kbroker_exists():
    named = found_in(user_pages(), rf"--set[ =]['\"]?({KEY})=")
    named += found_in(user_pages(), rf"\w:\d+:({KEY})=")
    settings = r"(?:[sS]ettings?\b|configs\b|quotas\b|kbroker (?:topics|control) )"
    for page, line in found_in(user_pages(), rf"(?m)^(?![|#]).*?(?<!\w){settings}([^`\n]*)"):
        named += [(page, key) for key in re.findall(rf"""[" ]({KEY})(?:=|"[:,] )""", line)]
    # The settings on the pages of mistakes are those of clients.
    assert {(p, key) for p, key in named if not is_key(key) and "/mistakes/" not in p} == set()


def test_every_key_in_a_properties_block_occurs_in_the_code():
    texts = {
        page: "".join(blocks(text, "properties", "ini")) for page, text in user_pages().items()
    }
    named = found_in(texts, r"(?m)^([\w.-]+) ?=")
    assert {(p, key) for p, key in named if not is_key(key) and key not in vocabulary()} == set()


def test_every_variable_of_kbroker_or_of_a_kafka_image_is_read():
    named = found_in(user_pages(), r"\b(?:KBROKER|KAFKA)_\w*[A-Z]\b(?!\*)")
    known = set(re.findall(r"K(?:BROKER|AFKA)_\w+", source(*PRODUCT)))
    known |= {f"KBROKER_{each.upper()}" for each in (*DEFAULT_PORTS, "link_db")}
    known |= {f"KAFKA_{e}" for e in re.findall(r'"([A-Z_]+)"', source(*OF_IMAGES))}
    keys = {name: name[6:].replace("_", ".").lower() for _, name in named if name[:6] == "KAFKA_"}
    known |= {name for name, key in keys.items() if is_key(key) or _OF_BITNAMI.fullmatch(name)}
    assert {(p, name) for p, name in named if name not in known} == set()


def test_every_pytest_option_and_marker_is_in_the_plugin():
    plugin = source("kbroker/pytest_plugin.py")
    named = found_in(user_pages(), r"--kafka-(?!addr)[\w-]+")  # --kafka-addr is Redpanda's
    named += found_in(user_pages(), r"\b(kafka_\w+) ?= ?[\w\"]")
    named += found_in(user_pages(), r"pytest\.mark\.(k\w+)")
    named += found_in(user_pages(), r"def test_\w+\((k\w+)")
    assert {(page, name) for page, name in named if f'"{name}"' not in plugin} == set()


def test_every_rule_that_an_example_allows_is_a_rule_of_the_checker():
    named = found_in(user_pages(), r"""(?i)(?:allow[ =(:]+\[?["']?|\.rule .*\[")([a-z]+-[a-z-]+)""")
    assert {(page, name) for page, name in named if name not in {e.NAME for e in RULES}} == set()


def test_every_api_and_error_of_a_fault_is_in_the_protocol():
    wire = source("wire/", suffix=".py")
    apis = found_in(user_pages(), r'(?:\bapi"?[ =:]+|WithAPI\(|Fault\.on\()"?([A-Z][a-z]\w+)')
    assert {(page, api) for page, api in apis if f"class {api}Request" not in wire} == set()
    errors = found_in(user_pages(), r'[eE]rror"?[ =:(]+"?([A-Z]+_[A-Z_]+)')
    assert {(page, name) for page, name in errors if f" {name} = " not in wire} == set()


def test_every_choice_of_a_fault_or_a_release_exists():
    choices = str(inspect.signature(Faults.add).parameters["disconnect"].annotation)
    moments = found_in(user_pages(), r'disconnect(?:=|: )"(\w+)"')
    assert {(p, each) for p, each in moments if each not in re.findall(r"\w+", choices)} == set()
    releases = found_in(user_pages(), r'(?:--as |[rR]elease(?: = "|: "|="?|\("))(\d+\.\d+)')
    assert {(page, name) for page, name in releases if name not in RELEASES} == set()


def test_every_route_and_operation_of_the_control_api_exists():
    paths = {http_path(name) for name in OPERATIONS}
    control = {"control.md": user_pages()["docs/control.md"]}
    named = found_in(control, r"/v1/[a-z_/]+")
    assert {(page, path) for page, path in named if path not in paths} == set()


def test_every_other_route_is_served():
    named = found_in(user_pages(), r"(?:`(?:GET |POST |PUT |DELETE )?|:\d+)(/[a-z.]+)[`\s]")
    code = source("kbroker/", "packaging/image/")
    assert {(p, path) for p, path in named if not re.search(rf"{path}(?![\w-])", code)} == set()


def test_every_extra_that_the_manual_installs_exists():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]
    lists = found_in(user_pages(), r"(?:kbroker|CLONE|['\" ]\.)\[([a-z, ]+)\]")
    lists += found_in(user_pages(), r"extra\s+`(\w+)`")
    named = {(page, name) for page, text in lists for name in re.findall(r"\w+", text)}
    assert {(p, name) for p, name in named if name not in project["optional-dependencies"]} == set()
