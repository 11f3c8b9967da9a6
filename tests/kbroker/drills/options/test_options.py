from dataclasses import replace

import pytest

from kbroker.common.inputs import UserError
from kbroker.drills.options import Options
from kbroker.drills.options.declaring import option_words
from kbroker.drills.options.values import parse_links, parse_shard, parse_variables, read_templates
from kbroker.drills.seed.loading import drill_seed
from kbroker.testing import InvalidArgument

OPTIONS = Options(command=["npm", "test"])


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"command": []}, "No command"),
        ({"jobs": 0}, "--jobs must be"),
        ({"nodes": 1.5}, "--nodes must be"),
        ({"timeout_s": 0}, "--timeout must be"),
        ({"timeout_s": float("nan")}, "--timeout must be"),
        ({"patience_s": -1, "is_service": True}, "--patience must be"),
        ({"expect": "exactly_once"}, "Did you mean exactly-once"),
        ({"jobs": 2, "port": 9092}, "needs a free port"),
        ({"jobs": 2, "settings": {"listeners": "A://:9092,B://:0"}}, "needs a free port"),
        ({"setup": "x"}, "--setup is only for a service"),
        ({"results": "x"}, "--results is only"),
        ({"expect": "exactly-once"}, "--expect is only"),
        ({"is_ordered": True}, "--ordered is only"),
        ({"identify": ["x"]}, "--identify is only"),
        ({"signal_command": "x"}, "--signal-command is only"),
        ({"patience_s": 1}, "--patience is only"),
        ({"inputs": ["t"]}, "--input is only"),
        ({"ignore": ["t"]}, "--ignore is only"),
        ({"links": {"db": ("127.0.0.1", 1)}}, "--link is only"),
        ({"env": {"A": "b"}}, "--env is only"),
        ({"feed": "x"}, "--feed is only"),
        ({"budget_s": 1}, "--budget is only"),
        ({"fail_on": "warning"}, "--fail-on is only"),
        ({"budget_s": 0}, "--budget is only"),
        ({"order": 0}, "--order is only"),
        ({"shard": parse_shard("1/2")}, "--shard is only"),
        ({"order": "7", "is_service": True}, "--order must be"),
        ({"budget_s": float("nan"), "is_service": True}, "--budget must be"),
        ({"budget_s": -1, "is_service": True}, "--budget must be"),
        ({"fail_on": "warnings", "is_service": True}, "Did you mean warning"),
    ],
)
def test_options_that_contradict_each_other_are_refused(changes, message):
    with pytest.raises(InvalidArgument, match=message):
        replace(OPTIONS, **changes)


def test_values_become_the_words_of_a_command_line():
    values = {"--a": True, "--b": False, "--c": None, "--d": 0, "--e": ["x", "-y"], "--f": []}
    assert option_words(values) == ["kbroker", "drill", "--a", "--d", "0", "--e", "x", "--e=-y"]


@pytest.mark.parametrize(
    ("asked", "seconds"),
    [
        ({}, 300),
        ({"only": ["zombie"]}, float("inf")),
        ({"only": ["zombie"], "budget_s": 9}, 9),
        ({"budget_s": 0}, 0),
        ({"only": ["zombie"], "budget_s": 0}, float("inf")),
    ],
)
def test_the_budget_is_five_minutes_unless_drills_are_named(asked, seconds):
    assert replace(OPTIONS, is_service=True, **asked).search_s == seconds


@pytest.mark.parametrize(
    ("asked", "does"),
    [
        ({}, True),
        ({"nodes": 3}, True),
        ({"nodes": 2}, False),
        ({"port": 9092}, False),
        ({"settings": {"node.id": "1"}}, False),
    ],
)
def test_a_cluster_is_allowed_unless_the_options_are_those_of_one_broker(asked, does):
    assert replace(OPTIONS, **asked).allows_cluster is does


def test_links_have_a_name_a_host_and_a_port():
    found = parse_links(["db=localhost:5432", "cache_2=[::1]:6379"])
    assert found == {"db": ("localhost", 5432), "cache_2": ("::1", 6379)}


@pytest.mark.parametrize(
    ("texts", "message"),
    [
        ("localhost:5432", "NAME=HOST:PORT"),
        ("DB=localhost:5432", "lower-case"),
        ("a.b=localhost:5432", "NAME=HOST:PORT"),
        ("db=localhost", "--link db"),
        ("db=localhost:0", "--link db"),
        ("db=:5432", "--link db"),
        ("db=localhost:70000", "--link db"),
        ("db=localhost:1 db=localhost:2", "given twice"),
        ("write=localhost:1", "Choose another"),
        ("stop=localhost:1", "Choose another"),
        ("port=localhost:1", "Choose another"),
    ],
)
def test_a_wrong_link_is_refused(texts, message):
    with pytest.raises(InvalidArgument, match=message):
        parse_links(texts.split())


@pytest.mark.parametrize(
    ("parse", "text"),
    [
        (parse_links, "db=postgres://me:secret@localhost:5432"),
        (parse_variables, "secret"),
        (parse_variables, "=secret"),
        (parse_variables, "A=secret\0"),
    ],
)
def test_a_refusal_does_not_repeat_what_may_be_a_password(parse, text):
    with pytest.raises(InvalidArgument) as refusal:
        parse([text])
    assert "secret" not in str(refusal.value)


def test_a_variable_may_be_empty_or_have_equals_signs_and_the_last_one_wins():
    assert parse_variables(["A=1", "B=", "A=x=y"]) == {"A": "x=y", "B": ""}


def test_the_seed_of_a_test_suite_keeps_its_placeholders(tmp_path):
    (path := tmp_path / "seed").write_text('{"topic": "t", "value": "{{id}}"}')
    assert drill_seed(str(path), None, is_service=False).records["t"][0].value == b"{{id}}"


@pytest.mark.parametrize(("name", "text"), [("a.json", "must end in .in"), ("a.in", "--template")])
def test_a_template_without_its_suffix_or_its_file_is_refused(tmp_path, name, text):
    with pytest.raises(UserError, match=text):
        read_templates([str(tmp_path / name)])


@pytest.mark.parametrize("text", ["0/8", "9/8", "1/0", "2", "", "2/8/1", "-1/8", "a/b", 2])
def test_a_shard_that_is_not_a_valid_fraction_is_refused(text):
    with pytest.raises(InvalidArgument, match="Write 2/8"):
        parse_shard(text)
