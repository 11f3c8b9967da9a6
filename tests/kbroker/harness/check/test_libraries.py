"""One table has all that the checker knows of libraries and frameworks."""

import ast
import re
from pathlib import Path
from typing import get_args

import pytest

from kbroker.harness import check
from kbroker.harness.check.client_fixes import advice
from kbroker.harness.check.events import Origin
from kbroker.harness.check.libraries import FRAMEWORKS, LIBRARIES, Change, framework_of, spelled
from kbroker.harness.check.libraries.changes import GENERAL

from .story import Story

CHECK = Path(check.__file__).parent
NAMES = [*filter(None, LIBRARIES), *FRAMEWORKS]
ANY_NAME = re.compile(rf"\b({'|'.join(NAMES).replace('-', '.')}|rdkafka|kgo)\b", re.IGNORECASE)
STREAMS_ID = "totals-c02ff79f-StreamThread-1-consumer"
BANNER = " :: Spring Boot ::                (v3.5.0)"


def names_in(source):
    """Return the libraries that a module names outside its comments and docstrings."""
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {each.value for each in nodes if isinstance(each, ast.Expr)}
    texts = [e.value for e in nodes if isinstance(e, ast.Constant) and e not in docstrings]
    texts += [each.id.replace("_", " ") for each in nodes if isinstance(each, ast.Name)]
    return [name for text in texts if isinstance(text, str) for name in ANY_NAME.findall(text)]


def test_no_module_outside_the_table_names_a_library():
    paths = [each for each in CHECK.rglob("*.py") if each.parent != CHECK / "libraries"]
    assert CHECK / "rules/stored_twice.py" in paths
    assert [(path.name, name) for path in paths for name in names_in(path.read_text("utf-8"))] == []


def test_the_guard_finds_a_name_in_code_but_not_in_prose():
    source = '"""For sarama."""\nKAFKA_GO = by.library == "kafkajs"  # not Java'
    assert names_in(source) == ["kafkajs", "KAFKA GO"]


def test_each_change_has_a_general_clause_that_names_no_setting_or_function():
    assert set(GENERAL) == set(get_args(Change))
    assert [each for each in GENERAL.values() if re.search(r"[._=(]", each)] == []


def test_each_framework_has_its_own_name_and_runs_on_known_libraries():
    assert len(set(NAMES)) == len(NAMES)
    assert {each for row in FRAMEWORKS.values() for each in row.libraries} <= set(LIBRARIES)


@pytest.mark.parametrize(
    ("client_ids", "output", "framework"),
    [
        (["admin", STREAMS_ID], "", "kafka-streams"),
        ([STREAMS_ID], BANNER, "kafka-streams"),
        (["connector-consumer-file-sink-0"], "", "kafka-connect"),
        (["consumer-billing-1"], BANNER, "spring-kafka"),
        ([], "INFO 1 --- o.s.k.l.KafkaMessageListenerContainer : assigned", "spring-kafka"),
        ([], "\tat org.springframework.kafka.listener.Adapter.invoke", "spring-kafka"),
        (["kafka-consumer-orders"], "INFO SRMSG18229: Configured topics", "quarkus"),
        (["nestjs-consumer-server"], "", "nestjs"),
        (["billing-server"], "[Nest] 7 LOG [ServerKafka] INFO [Consumer] Starting", "nestjs"),
        (["faststream-0.7.8"], "", "faststream"),
        (["rdkafka"], "[INFO] [quixstreams] : Waiting for incoming messages", "quix-streams"),
        (["faust-0.15.3"], "", "faust"),
        (["watermill"], "", "watermill"),
        (["kafka-consumer-orders", "consumer-billing-1", "faustus", ""], "started", ""),
        ([], "", ""),
    ],
)
def test_a_framework_is_known_by_its_client_ids_or_its_output(client_ids, output, framework):
    assert framework_of(iter(client_ids), output) == framework


@pytest.mark.parametrize(
    ("change", "names", "clause"),
    [
        ("flush", ("spring-kafka", "java"), "wait for the future of KafkaTemplate.send()"),
        ("acks", ("spring-kafka", "java"), "set acks=all"),
        ("acks", ("", "other", "java"), "set acks=all"),
        ("retry_work", ("java",), GENERAL["retry_work"]),
        ("group", (), GENERAL["group"]),
    ],
)
def test_the_first_row_that_spells_a_change_counts(change, names, clause):
    assert spelled(change, *names) == clause


@pytest.mark.parametrize(
    "name", ["spring-kafka", "kafka-streams", "kafka-connect", "quarkus", "quix-streams", "faust"]
)
def test_a_framework_without_automatic_commits_is_not_told_to_switch_them_off(name):
    clauses = [spelled(change, name, *FRAMEWORKS[name].libraries) for change in GENERAL]
    assert [e for e in clauses if re.search(r"auto.(commit|offset.store)=false", e.lower())] == []


def test_a_finding_is_spelled_for_the_framework_that_the_client_id_reveals():
    story = Story("risky-setting")
    story.write("a", 0, client="nestjs-consumer-client")
    (found,) = story.findings()
    assert found.fix == "set producer: { idempotent: true } in the transport's options."
    assert "(kafkajs)" in found.cause


def test_a_client_id_does_not_reveal_a_framework_that_needs_another_library():
    by = Origin(0, "watermill", "kgo v1.22.3", library="franz-go")
    assert advice(by, "flush") == spelled("flush", "franz-go")


def test_a_framework_that_a_drill_has_recognized_spells_the_fixes_of_its_library():
    java, other = (Origin(0, library=each, framework="spring-kafka") for each in ("java", "sarama"))
    assert "enable.auto.commit" not in advice(java, "no_auto_commit")
    assert advice(other, "flush") == spelled("flush", "sarama")


@pytest.mark.parametrize(
    ("change", "name", "needed"),
    [
        ("fence_owner", "aiokafka", "ConsumerRebalanceListener"),
        ("fence_owner", "kafkajs", "for each input partition"),
        ("exactly_once", "watermill", "has no transactions"),
        ("bad_record", "spring-kafka", "ByteArraySerializer"),
        ("bad_record", "kafka-connect", "errors.deadletterqueue.topic.replication.factor"),
        ("bad_record", "quarkus", "build the application again"),
    ],
)
def test_a_fix_has_all_that_it_needs_to_work(change, name, needed):
    assert needed in spelled(change, name)
