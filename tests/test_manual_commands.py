"""The commands, options and drills that the manual names are accepted by the real parsers."""

import re
import subprocess
from functools import cache
from itertools import pairwise

from kbroker.cli.shared.options.kafka_options import as_positionals
from kbroker.common.inputs import UserError, parse_topic
from kbroker.drills import runner
from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.plan import planning
from kbroker.harness.control.errors import InvalidArgument
from tests.kit.signals import needs_posix
from tests.manual import (
    blocks,
    commands,
    found_in,
    pages,
    parsers,
    script_lines,
    shell_words,
    source,
    spans,
    user_pages,
)

# `kbroker` where a shell takes it for the program, and not for an argument such as an image.
START = re.compile(
    r"(?:^|[|;&(]|\b(?:run|command|test):|\s--|\bnpx|\bexec \w+|\bdo|\bthen)"
    r"\s*(?:\w+=\S* +)*(?:\S*/)?kbroker +(?=[a-z-])"
)
OPTION = r"(?<![\w-])--[a-z][\w-]*"
PLACEHOLDER = re.compile(r"\$.*|[A-Z][A-Z_:,.=]*|\.\.\.")
WITHOUT_COMMAND = {"--help", "--version", "--completion"}
FOREIGN = ("--broker-list", "--save-optional", "--throttle")  # of npm and of Kafka's scripts
FOREIGN += ("--kafka-addr", "--advertise-kafka-addr", "--schema-registry-addr")  # of Redpanda
FOREIGN += ("--node-id", "--default-log-level", "--mode", "--smp", "--memory", "--overprovisioned")
FOREIGN += ("--reserve-memory", "--pandaproxy-addr")
LINKS = ["db"]  # the link in the examples of scenarios


def kbroker_commands(lines):
    """Yield the arguments of each kbroker command in some lines."""
    for line in lines:
        for start in START.finditer(line.partition(" # ")[0]):
            yield shell_words(line[start.end() :])


def refusal(words):
    """Return why kbroker refuses a command line, or an empty string."""
    if words[0] not in parsers():
        return "" if words[0] in WITHOUT_COMMAND else "unknown command"
    parser = parsers()[words[0]]
    # Any type of argument accepts a number, so that stands for the value of a shell's variable.
    words = ["1" if each.startswith("$") else each for each in words if each != "--help"]
    words = ["1/1" if pair == ("--shard", "1") else pair[1] for pair in pairwise(["", *words])]
    try:
        given = parser.parse_args(as_positionals(parser, words[1:]))
        if words[0] in ("run", "serve", "drill"):
            for topic in given.topic:
                parse_topic(topic)
        if words[0] == "drill" and not (given.service or given.options or given.example):
            runner.chosen_drills(given.only, given.skip)
    except (UserError, InvalidArgument) as error:
        return str(error)
    return ""


def accepts(parser, option, value):
    action = parser._option_string_actions.get(option)
    if action is None or not value or not action.choices or PLACEHOLDER.fullmatch(value):
        return action is not None
    return set(value.split("|")) <= set(map(str, action.choices))


def wrong_options(text, candidates):
    """Return the options in a text that none of the parsers accepts with the value after them."""
    found = re.findall(rf"({OPTION})(?:[ =](?!-)(\S+))?", text.partition(" -- ")[0])
    return [each for each in found if not any(accepts(p, *each) for p in candidates)]


def is_abbreviation(words):
    """Return True if arguments could be added to the words to make them a command."""
    name = [word for word in words[:3] if not PLACEHOLDER.fullmatch(word)]
    candidates = [
        parser for path, parser in commands().items() if path[: len(name)] == (*name[: len(path)],)
    ]
    return bool(candidates) and not wrong_options(" ".join(words), candidates)


@cache
def other_programs():
    """Return the source of the programs that take options: Kafka's scripts, builds, benchmarks."""
    ours = ("kbroker/container/", "kbroker/pytest_plugin", "packaging/", "tests/bench/")
    return source(*ours, "tests/interop/replication/") + " ".join(FOREIGN)


def test_every_kbroker_command_in_a_block_is_accepted():
    found = [
        (page, words)
        for page, text in pages().items()
        for words in kbroker_commands(script_lines(text))
    ]
    assert len(found) > 100
    assert [(page, words, why) for page, words in found if (why := refusal(words))] == []


def test_every_kbroker_command_in_prose_is_accepted_or_only_lacks_arguments():
    found = [
        (page, words)
        for page, text in user_pages().items()
        for words in kbroker_commands(spans(text))
    ]
    assert len(found) > 50
    assert [(p, words) for p, words in found if refusal(words) and not is_abbreviation(words)] == []


def test_every_option_in_prose_belongs_to_kbroker_or_to_a_program_beside_it():
    """Another program's option is in that program's source, or in its command on the page."""
    wrong, seen = [], 0
    for page, text in user_pages().items():
        lines = (*script_lines(text), *spans(text))
        foreign = " ".join(e for e in lines if not e.startswith("--") and not START.search(e))
        for span in spans(text):
            if span.startswith("--"):
                seen += 1
                wrong += [
                    (page, option, value)
                    for option, value in wrong_options(span, commands().values())
                    if any(option in each._option_string_actions for each in commands().values())
                    or not re.search(rf"{option}(?![\w-])", foreign + other_programs())
                ]
    assert seen > 100
    assert wrong == []


def is_drill_or_scenario(name):
    only, skip = ([], [name]) if name.endswith(":") else ([name], [])
    try:
        planning.chosen_drills(only, skip, LINKS, ["orders", "payments"])
    except InvalidArgument:
        return False
    return True


def test_every_name_after_only_or_skip_and_every_scenario_is_a_drill():
    # The benchmarks have an --only of their own, and the compatibility suite a --skip.
    # `faults add --skip` takes a number.
    others = ("docs/benchmarks.md", "docs/compat.md")
    some = {page: text for page, text in user_pages().items() if page not in others}
    name = r"(?:[a-z]+:(?![\w-]+=))?[a-z][\w.+@-]*\w(?::(?=`|$))?"
    lists = found_in(some, rf"--(?:only|skip)[ =]({name}(?:[, ]{name})*)")
    lists += found_in(some, r"\b(?:only|skip) ?= ?\[(.*?)\]")
    lists += found_in(some, rf"`({name}\+{name})`")
    named = {(page, each) for page, text in lists for each in re.findall(name, text)}
    assert {(page, each) for page, each in named if not is_drill_or_scenario(each)} == set()


def test_every_part_of_a_scenario_in_the_reference_exists():
    page = {"drill-faults.md": pages()["docs/drill-faults.md"]}
    tables = found_in(page, r"(?s)\| moments \|[^\n]*\n(.*?)\n\n")
    rows = [row for _, table in tables for row in table.splitlines() if row[0] == "|"]
    named = {name.partition(":")[0] for row in rows for name in spans(row.split("|")[1])}
    assert named == set(FAULTS)


def test_the_table_of_sizes_explains_every_size():
    table = pages()["docs/drill-faults.md"].split("| size | meaning |\n")[1].split("\n\n")[0]
    named = {name for row in table.splitlines() for name in spans(row.split("|")[1])}
    assert named == {size.name for fault in FAULTS.values() for size in fault.sizes}


@needs_posix("the catalogue of programs in tests/interop")
def test_every_program_that_a_finding_is_repeated_with_exists():
    from tests.interop.programs.catalogue import PROGRAMS

    page = {"client-bugs.md": pages()["docs/client-bugs.md"]}
    found = found_in(page, r"(?:`|\.programs )([a-z][\w-]*) --only")
    named = {name for _, name in found}
    assert named - set(PROGRAMS) == set()


@needs_posix("bash")
def test_every_shell_block_has_valid_syntax():
    scripts = [(page, each) for page, text in user_pages().items() for each in blocks(text, "sh")]
    assert len(scripts) > 50
    for page, script in scripts:
        filled = re.sub(r"<[A-Z_]+>", "value", script)
        done = subprocess.run(["bash", "-n"], input=filled, capture_output=True, text=True)
        assert done.stderr == "", (page, script)
