"""Parsing of command-line arguments, and the error message for each invalid one."""

import argparse

import pytest

from kbroker.cli import COMMANDS, main, serve
from kbroker.cli.shared.options.arguments import PartitionsArgument, parse_partitions
from kbroker.cli.shared.times import parse_duration_ms, parse_time_ms, time_text
from kbroker.common.inputs import TopicArgument, UserError, address_text, parse_address, parse_topic

DIGITS = "9" * 5000  # more digits than int() accepts


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("orders", TopicArgument("orders", None, {})),
        ("orders:3", TopicArgument("orders", 3, {})),
        ("orders::a=b", TopicArgument("orders", None, {"a": "b"})),
        ("orders:3:a=b,c=d", TopicArgument("orders", 3, {"a": "b", "c": "d"})),
        (
            "orders:1:cleanup.policy=compact,delete,x=y=z",
            TopicArgument("orders", 1, {"cleanup.policy": "compact,delete", "x": "y=z"}),
        ),
    ],
)
def test_a_topic_argument_is_parsed_into_name_partition_count_and_configs(
    text: str, expected: TopicArgument
) -> None:
    assert parse_topic(text) == expected


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("", "--topic : the topic name is missing"),
        (":3", "--topic :3: the topic name is missing"),
        ("a:x", "'x' is not a valid number of partitions"),
        ("a:0", "'0' is not a valid number of partitions"),
        ("a:2147483648", "'2147483648' is not a valid number of partitions"),
        (f"a:{DIGITS}", "is not a valid number of partitions"),
        ("a:1:compact", "'compact' is not of the form KEY=VALUE"),
        ("a:1:=x", "'=x' is not of the form KEY=VALUE"),
    ],
)
def test_an_invalid_topic_argument_is_rejected(text: str, sentence: str) -> None:
    with pytest.raises(UserError) as raised:
        parse_topic(text)
    assert sentence in str(raised.value)


@pytest.mark.parametrize(
    ("text", "host", "port"),
    [
        ("127.0.0.1:9092", "127.0.0.1", 9092),
        ("[::1]:0", "::1", 0),
        (":9092", "", 9092),
        ("kafka.example:65535", "kafka.example", 65535),
    ],
)
def test_an_address_is_parsed_into_host_and_port_and_formatted_back(
    text: str, host: str, port: int
) -> None:
    assert parse_address(text, "--listen") == (host, port)
    assert address_text(host, port) == text


@pytest.mark.parametrize(
    "text", ["", "a", "a:", "a:x", "a:65536", "a:-1", "::1:9092", f"a:{DIGITS}"]
)
def test_an_invalid_address_is_rejected(text: str) -> None:
    with pytest.raises(UserError, match="--listen"):
        parse_address(text, "--listen")


def serve_keys(*words: str) -> dict[str, str]:
    """Return the static broker config that `kbroker serve` builds from these options."""
    parser = argparse.ArgumentParser()
    serve.add_arguments(parser)
    settings = serve._settings(parser.parse_args(words))
    return settings.config.static


def test_serve_listens_on_loopback_by_default() -> None:
    assert serve_keys()["listeners"] == "PLAINTEXT://127.0.0.1:9092"
    assert serve_keys("--listen", "[::1]:0")["listeners"] == "PLAINTEXT://[::1]:0"
    assert serve_keys("--set", "listeners=PLAINTEXT://:1")["listeners"] == "PLAINTEXT://:1"


def test_serve_options_override_set_which_overrides_the_config_file(tmp_path: object) -> None:
    path = f"{tmp_path}/server.properties"
    with open(path, "w") as file:
        file.write("listeners=PLAINTEXT://:1\nnum.partitions=2\nlog.retention.hours=5\n")
    keys = serve_keys(
        "--config", path, "--set", "num.partitions=3", "--listen", "h:2", "--data", "/d"
    )
    assert keys["listeners"] == "PLAINTEXT://h:2"
    assert keys["num.partitions"] == "3"
    assert keys["log.retention.hours"] == "5"
    assert keys["log.dirs"] == "/d"


def test_the_port_option_moves_the_first_listener_for_clients() -> None:
    assert serve_keys("--port", "0")["listeners"] == "PLAINTEXT://127.0.0.1:0"
    keys = serve_keys("--port", "7", "--set", "listeners=PLAINTEXT://:1,SSL://:2")
    assert keys["listeners"] == "PLAINTEXT://127.0.0.1:7,SSL://:2"


def test_the_advertise_option_sets_or_clears_advertised_listeners() -> None:
    assert "advertised.listeners" not in serve_keys()
    assert serve_keys("--advertise", "a:1")["advertised.listeners"] == "PLAINTEXT://a:1"
    keys = serve_keys("--set", "advertised.listeners=PLAINTEXT://a:1", "--advertise", "auto")
    assert "advertised.listeners" not in keys


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        ([], "No command was given. The commands are: serve, format, run,"),
        (["foo"], "Unknown command 'foo'"),
        (["topcs"], "Unknown command 'topcs'. Did you mean topics?"),
        (["topics", "craete"], "(did you mean create?)"),
        (["cluster", "features", "descibe"], "(did you mean describe?)"),
        (["--completion", "cmd"], "--completion needs the name of a shell: bash, zsh, fish."),
        (["serve", "--port", "70000"], "--port 70000: the highest port is 65535."),
        (["serve", "--port", "1", "--listen", "a:1"], "not allowed with argument --port"),
        (["serve", "--foo"], "Unrecognized arguments: --foo"),
        (["topics", "create", "a", "-p", "3"], "-p 3. Run kbroker topics create --help"),
        (["groups", "list", "extra"], "extra. Run kbroker groups list --help"),
        (["topics", "--json", "list"], "kbroker topics ACTION --help"),
        (["serve", "--lis", "a:1"], "Unrecognized arguments: --lis a:1"),
        (["serve", "--listen"], "Argument --listen: expected one argument"),
        (["serve", "--listen", "a"], "--listen a: expected HOST:PORT."),
        (["serve", "--set", "x"], "--set x: expected KEY=VALUE."),
        (
            ["serve", "--set", "num.partitions=x"],
            "Invalid value x for configuration num.partitions",
        ),
        (["serve", "--config", "/nope"], "Cannot read /nope: No such file or directory."),
        (["serve", "--topic", "a:b"], "'b' is not a valid number of partitions."),
        (["serve", "--set", "listeners=SSL://:1"], "ssl.keystore.location"),
        (["run"], "No command was given"),
        (["run", "--"], "No command was given"),
        (["topics"], "The following arguments are required: ACTION"),
        (
            ["topics", "create", "t", "--partitions", "0"],
            "Argument --partitions: 0 is too small: the minimum is 1",
        ),
        (["topics", "create", "t", "--config", "x"], "--config x: expected KEY=VALUE."),
        (["topics", "list", "--bootstrap", "x"], "--bootstrap x: expected HOST:PORT."),
        (["produce"], "The following arguments are required: TOPIC"),
        (["produce", "t", "--key", "a", "--key-separator", ":"], "cannot be combined"),
        (["produce", "t", "--acks", "2"], "Argument --acks: invalid choice: '2'"),
        (
            ["consume", "t", "--max", "0"],
            "Argument --max/--max-messages: 0 is too small: the minimum is 1",
        ),
        (
            ["consume", "t", "--timeout", "-1"],
            "Argument --timeout: '-1' is not a number of seconds",
        ),
        (
            ["consume", "t", "--group", "g", "--offset", "1"],
            "--offset and --partition cannot be combined with --group.",
        ),
        (["consume", "t", "--since", "x"], "--since x: expected a time"),
        (["consume", "t", "--offset", "x"], "--offset x: expected a number, earliest or latest."),
        (["consume", "t", "--until", "x"], "--until x: expected a time"),
        (["consume", "t", "--until", "1", "--until-end"], "not allowed with argument --until"),
        (["produce", "t", "--value-encoding=hex"], "--value-encoding requires --json."),
        (["produce", "t", "--repartition"], "--repartition requires --json."),
        (
            ["produce", "t", "--json", "--null", "x"],
            "--key-separator and --null cannot be combined with --json",
        ),
        (["produce", "t", "--file", "/nope"], "--file /nope: No such file or directory."),
        (["produce", "t", "--partition", "-1"], "-1 is too small: the minimum is 0"),
        (["produce", "t", "--timestamp", "x"], "--timestamp x: expected a time"),
        (["topics", "offsets", "t:x"], "'x' is not a partition number or a range such as 2-4."),
        (["topics", "offsets", "t:4-2"], "'4-2' is not a partition number or a range such as 2-4."),
        (
            ["topics", "offsets", f"t:0-{DIGITS}"],
            "is not a partition number or a range such as 2-4.",
        ),
        (["topics", "offsets", ":1"], "expected TOPIC or TOPIC:PARTITIONS"),
        (["topics", "delete-records", "--all"], "No topics were given"),
        (["topics", "delete-records", "t"], "One of the arguments --before-offset"),
        (["topics", "delete-records", "--offset-json-file", "/nope"], "No such file or directory."),
        (["topics", "alter", "t"], "required: --partitions"),
        (["configs", "describe"], "One of the arguments --topic --broker"),
        (["configs", "describe", "--broker", "x"], "--broker x: expected a broker id."),
        (["configs", "set", "--topic", "t", "x"], "set x: expected KEY=VALUE."),
        (
            ["configs", "unset", "--topic", "t", "x=1"],
            "unset x=1: expected only the key, without a value.",
        ),
        (["groups", "list", "--state", "full"], "--state full: expected one of Assigning, "),
        (["groups", "list", "--type", "old"], "--type old: expected one of classic, consumer, "),
        (["groups", "describe"], "Name the groups or use --all-groups, but not both."),
        (["groups", "describe", "g", "--watch", "0"], "--watch 0.0: the minimum is 0.1."),
        (["groups", "reset-offsets", "g", "--topic", "t"], "One of the arguments --to-earliest"),
        (["groups", "reset-offsets", "g", "--to-latest"], "or --all-topics is required."),
        (
            ["groups", "reset-offsets", "--to-latest"],
            "either groups or --all-groups, but not both.",
        ),
        (
            ["groups", "reset-offsets", "g", "--all-topics", "--by-duration", "soon"],
            "--by-duration soon: expected a duration such as 10m or P1DT2H.",
        ),
        (["groups", "reset-offsets", "g", "--from-file", "/nope"], "No such file or directory."),
        (["log-dirs", "move", "t", "--broker", "1", "--to", "x"], "expected an absolute path."),
        (
            ["cluster", "elect-leaders", "--type", "preferred"],
            "either partitions or --all, but not both.",
        ),
        (["cluster", "status", "--watch", "0"], "--watch 0.0: the minimum is 0.1."),
        (["cluster", "start", "--nodes", "0"], "0 is too small: the minimum is 1"),
        (["cluster", "start", "--port", "65520"], "the last node would need port 65541."),
        (["cluster", "start", "--rack", "a,,b"], "the name of a rack is missing."),
        (["cluster", "start", "--topic", "t:x"], "'x' is not a valid number of partitions."),
        (["cluster", "start", "--set", "node.id=1"], "node.id cannot be set for a whole cluster"),
        (["cluster", "start", "--set", "log.dir=/x"], "log.dir cannot be set for a whole cluster"),
        (["cluster", "start", "--data", __file__], f"{__file__}: it is not a directory."),
        (["run", "--nodes", "2"], "No command was given."),
        (["cluster", "features", "upgrade", "x=y"], "x=y: 'y' is not a valid level."),
        (["cluster", "features", "upgrade", f"x={DIGITS}"], "is not a valid level."),
        (["cluster", "features", "upgrade", f"metadata.version={DIGITS}"], "is not a valid level."),
        (["serve", "--set", f"log.retention.ms={DIGITS}"], "Not a number of type LONG"),
        (["dump", "/nope"], "/nope: No such file or directory."),
        (["dump", "/etc/passwd"], "/etc/passwd: the name is not one of Kafka's file names."),
        (["dump", "/usr"], "/usr: the directory contains none of Kafka's files."),
    ],
)
def test_invalid_arguments_print_one_error_line_and_exit_with_status_1(
    words: list[str], sentence: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(words) == 1
    captured = capsys.readouterr()
    assert captured.out == ""
    assert captured.err.startswith("kbroker: ")
    assert sentence in captured.err
    assert captured.err.count("\n") == 1


@pytest.mark.parametrize("command", COMMANDS)
def test_every_command_has_help(command: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main([command, "--help"]) == 0
    assert f"kbroker {command}" in capsys.readouterr().out


def test_help_names_every_command(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--help"]) == 0
    out = capsys.readouterr().out
    for command in COMMANDS:
        assert command in out


NOW_MS = 1_700_000_000_000


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("1700000000000", 1_700_000_000_000),
        ("2023-11-14T22:13:20Z", 1_700_000_000_000),
        ("2023-11-14T23:13:20+01:00", 1_700_000_000_000),
        ("now", NOW_MS),
        ("10m", NOW_MS - 600_000),
        ("1.5h", NOW_MS - 5_400_000),
        ("1h30m", NOW_MS - 5_400_000),
        ("1w1d1h1m1.5s1ms", NOW_MS - 694_861_501),
        ("1m5ms", NOW_MS - 60_005),
        ("250ms", NOW_MS - 250),
        ("2d", NOW_MS - 172_800_000),
        ("PT10M", NOW_MS - 600_000),
        ("P1DT2H3M4.5S", NOW_MS - 93_784_500),
        ("-PT1S", NOW_MS + 1000),
    ],
)
def test_a_time_is_parsed_from_epoch_ms_iso_8601_or_a_duration_ago(
    text: str, expected: int
) -> None:
    assert parse_time_ms(text, "--since", NOW_MS) == expected


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("yesterday", "expected a time such as"),
        ("9" * 400 + "d", "expected a time such as"),
        ("9223372036854775808", "the time must be at most 9223372036854775807 ms after 1970"),
        ("-P99999999999999D", "the time must be at most"),
        ("3000w", "the time must not be before 1970"),
        ("1969-12-31T00:00:00Z", "the time must not be before 1970"),
    ],
)
def test_an_invalid_or_out_of_range_time_is_rejected(text: str, sentence: str) -> None:
    with pytest.raises(UserError, match=sentence):
        parse_time_ms(text, "--since", NOW_MS)


@pytest.mark.parametrize(
    "text", ["", "10", "10x", "P", "PT", "P1", "1h30", "30m1h", "1m1m", "-10m", "9" * 400 + "d"]
)
def test_an_invalid_duration_is_rejected(text: str) -> None:
    with pytest.raises(UserError, match="expected a duration"):
        parse_duration_ms(text, "--by-duration")


@pytest.mark.parametrize(
    ("timestamp", "text"),
    [
        (1_700_000_000_123, "2023-11-14T22:13:20.123Z"),
        (0, "1970-01-01T00:00:00.000Z"),
        ((1 << 63) - 1, "9223372036854775807"),
    ],
)
def test_a_timestamp_is_printed_as_iso_8601_or_as_a_number_if_out_of_range(
    timestamp: int, text: str
) -> None:
    assert time_text(timestamp) == text


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("t", PartitionsArgument("t", None)),
        ("t:3", PartitionsArgument("t", (3,))),
        ("t:0,2-4,2", PartitionsArgument("t", (0, 2, 3, 4))),
    ],
)
def test_a_partitions_argument_is_parsed_from_numbers_and_ranges(
    text: str, expected: PartitionsArgument
) -> None:
    assert parse_partitions(text, "--topic") == expected
