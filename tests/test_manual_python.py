"""The Python in the manual uses only what kbroker.testing has, and its tests pass."""

import ast
import builtins
import inspect
import re
import subprocess
import sys
import textwrap
from annotationlib import Format, get_annotations
from functools import cache
from importlib import import_module

import pytest

from kbroker import testing
from tests.manual import blocks, spans, user_pages

# The pages give these names to kbroker's objects without defining them.
VARIABLES = {"kafka": testing.Kafka, "kafka_cluster": testing.KafkaCluster, "rule": testing.Rule}
VARIABLES |= {"broker": testing.broker, "cluster": testing.cluster, "drill": testing.drill}
OTHER_LANGUAGES = {"docs/go.md", "docs/java.md", "docs/node.md"}
# The imports and the application that a snippet may take for granted.
PRELUDE = """
import confluent_kafka, pytest
from kafka import KafkaConsumer, KafkaProducer

def place_order(bootstrap, item=b"tea"):
    producer = KafkaProducer(bootstrap_servers=bootstrap, enable_idempotence=False)
    producer.send("orders", item).get()
    producer.close()

send_order = place_order
"""


def snippets():
    return [(page, code) for page, text in user_pages().items() for code in blocks(text, "python")]


@cache
def classes():
    names = ("admin", "faults", "kafka", "nodes", "operations", "results", "waits")
    paths = (*(f"testing.{name}" for name in names), "drills.report_types")
    modules = (import_module(f"kbroker.{path}") for path in paths)
    return {
        name: each
        for module in modules
        for name, each in vars(module).items()
        if inspect.isclass(each) and each.__module__ == module.__name__
    }


def class_in(annotation):
    """Return the first of our classes in an annotation, so a list counts as its items."""
    return next(filter(None, map(classes().get, re.findall(r"\w+", str(annotation)))), None)


def member(owner, name):
    """Return a method, or the class of an attribute if it is ours. Raises AttributeError."""
    for base in (each for each in owner.__mro__ if each.__module__.startswith("kbroker.")):
        if hint := get_annotations(base, format=Format.STRING).get(name):
            return class_in(hint)
        if name in getattr(getattr(vars(base).get("__init__"), "__code__", 0), "co_names", ()):
            return None
    found = getattr(owner, name)
    if isinstance(found, property):
        return class_in(get_annotations(found.fget, format=Format.STRING)["return"])
    return found.__get__(owner) if inspect.isfunction(found) else None


def meaning(node, variables):
    """Return our class or function that an expression stands for, or None if it is not ours.

    Raises AttributeError for an unknown attribute, and TypeError for wrong arguments.
    """
    match node:
        case ast.Name(id=name):
            return variables.get(name)
        case ast.Attribute(attr="kafka") if ast.unparse(node) == "pytest.mark.kafka":
            return testing.cluster
        case ast.Attribute(value=value, attr=name):
            owner = meaning(value, variables)
            return member(owner, name) if inspect.isclass(owner) else None
        case ast.Subscript(value=value):
            return meaning(value, variables)
        case ast.Call(func=function, args=args) if called := meaning(function, variables):
            signature = inspect.signature(called, annotation_format=Format.STRING)
            args = [each for each in args if ast.unparse(each) != "..."]
            signature.bind_partial(*args, **{each.arg: each for each in node.keywords})
            return class_in(signature.return_annotation)
    return None


def mistakes(code):
    """Yield the errors that the uses of kbroker in some code would raise."""
    variables, nodes = dict(VARIABLES), list(ast.walk(ast.parse(code)))
    for node in nodes * 2:  # the second pass knows the variables that the first has found
        try:
            match node:
                case ast.ImportFrom(module=module) if module.startswith("kbroker"):
                    for each in node.names:
                        variables[each.name] = getattr(import_module(module), each.name)
                case (
                    ast.Assign(targets=[ast.Name(id=name)], value=value)
                    | ast.For(target=ast.Name(id=name), iter=value)
                    | ast.comprehension(target=ast.Name(id=name), iter=value)
                ) if found := meaning(value, variables):
                    variables[name] = found
                case _:
                    meaning(node, variables)
        except (AttributeError, ImportError, TypeError) as error:
            yield str(error)


def test_the_snippets_use_only_names_and_arguments_that_exist():
    assert len(snippets()) > 15
    assert len(set(mistakes("for r in kafka.records('a'): r.nil\nkafka.wait.isr(nil=1)"))) == 2
    assert {(page, each) for page, code in snippets() for each in mistakes(code)} == set()


def test_the_calls_in_prose_use_only_names_and_arguments_that_exist():
    call = re.compile(r"(?:with |await )?((?:kafka|kafka_cluster|rule)\.[a-z_.]+(?:\(.*\))?):?")
    found = [
        (page, match[1])
        for page, text in user_pages().items()
        for match in map(call.fullmatch, spans(text))
        if match and page not in OTHER_LANGUAGES
    ]
    assert len(found) > 20
    assert {(page, each) for page, code in found for each in mistakes(code)} == set()


def test_every_keyword_argument_in_prose_is_a_parameter():
    functions = [f for each in classes().values() for f in vars(each).values()]
    functions = filter(inspect.isfunction, [*functions, *VARIABLES.values()])
    known = {name for each in functions for name in inspect.signature(each).parameters}
    named = {
        (page, name)
        for page, text in user_pages().items()
        for span in spans(text)
        if re.match(r"""[a-z_]+=(True|False|None|["[{])""", span)
        or (page == "docs/faults.md" and re.match(r"(?!acks)[a-z_]+=", span))
        for name in re.findall(r"(?:^|, )([a-z_]+)=", span)
    }
    assert len(named) > 15
    known |= {"acks", "enable_idempotence", "isolation_level"}  # of Kafka's clients
    assert {(page, name) for page, name in named if name not in known} == set()


def as_test(code):
    """Return a test module if a snippet is a test, or writes records and asserts. Else None."""
    if "def test_" not in code:
        if not re.search(r"(?s)(produce|place_order)\(.*\nassert ", code):
            return None
        code = "def test_snippet(kafka):\n" + textwrap.indent(code, "    ")
    nodes = list(ast.walk(ast.parse(PRELUDE + code)))
    names = [each for each in nodes if isinstance(each, ast.Name)]
    defined = {each.id for each in names if isinstance(each.ctx, ast.Store)}
    defined |= {getattr(each, "name", None) for each in nodes} | {"kafka", "kafka_cluster"}
    defined |= {"bootstrap", "item", *vars(builtins)}
    return PRELUDE + code if {each.id for each in names} <= defined else None


@pytest.mark.slow
def test_the_snippets_that_need_no_application_of_the_reader_pass(tmp_path):
    # test_tutorial.py runs first-test.md, whose second test must fail.
    tests = [(page, as_test(code)) for page, code in snippets() if page != "docs/first-test.md"]
    tests = [(re.sub(r"\W", "_", page), module) for page, module in tests if module]
    assert len(tests) > 5
    for number, (page, module) in enumerate(tests):
        (tmp_path / f"test_{page}_{number}.py").write_text(module, "utf-8")
    command = [sys.executable, "-m", "pytest", "-q", "--strict-markers"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=240)
    assert done.returncode == 0, done.stdout + done.stderr


READS_AT_IMPORT = """
import os

ADDRESS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]

def test_order(kafka):
    kafka.create_topics(["orders"])
    place_order(ADDRESS)
    assert len(kafka.records("orders")) == {records}
"""


@pytest.mark.slow
@pytest.mark.parametrize("has_conftest", [True, False])
def test_the_fixture_is_the_broker_of_the_variable_only_with_the_conftest(tmp_path, has_conftest):
    test = PRELUDE + READS_AT_IMPORT.format(records=int(has_conftest))
    (tmp_path / "test_shop.py").write_text(test, "utf-8")
    command = [sys.executable, "-m", "pytest", "-q"]
    if has_conftest:
        (conftest,) = (code for _, code in snippets() if "pytest_unconfigure" in code)
        (tmp_path / "conftest.py").write_text(conftest, "utf-8")
    else:
        command = [sys.executable, "-m", "kbroker", "run", "--", *command]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=240)
    assert done.returncode == 0, done.stdout + done.stderr
