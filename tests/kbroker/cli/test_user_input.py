"""The commands accept what people type, and files as their editors save them."""

import json
import os
import subprocess
import sys
import uuid

import pytest

from kbroker.cli.groups.offsets_file import read_offsets_file
from kbroker.cli.shared.streams.text_input import Transcoder
from kbroker.common.inputs import UserError, parse_address
from kbroker.config import ConfigError
from kbroker.config.files.properties import load_properties

MARKED = ["utf-8", "utf-16-le", "utf-16-be"]


@pytest.fixture
def topic(terminal, served):
    name = f"typed-{uuid.uuid4()}"
    terminal.run("topics", "create", "--partitions", "1", "--topic", name)
    yield name
    terminal.run("topics", "delete", f"--topic={name}", "--bootstrap", served.bootstrap)


@pytest.fixture
def saved(tmp_path):
    def save(text, encoding="utf-8"):
        (tmp_path / "file").write_bytes(text.encode(encoding))
        return str(tmp_path / "file")

    return save


def records(terminal, topic):
    out = terminal.run("consume", "--topic", topic, "--from-beginning", "--until-end", "--json")
    return [(each["key"], each["value"]) for each in map(json.loads, out.splitlines())]


def test_options_are_accepted_in_the_spelling_of_kafkas_tools(terminal, served, topic, monkeypatch):
    monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", "invalid")
    for address in (f"PLAINTEXT://{served.bootstrap}", f"PLAINTEXT_HOST://{served.bootstrap}, "):
        assert topic in terminal.run("topics", "list", "--bootstrap-server", address)
    words = ("groups", "reset-offsets", "--bootstrap", served.bootstrap, "--to-latest")
    (row,) = terminal.run_json(*words, "--topic", topic, "--group", "g")["offsets"]
    assert (row["group"], row["topic"]) == ("g", topic)
    assert "expected a name" in terminal.run("topics", "describe", "--topic", status=1)


def test_the_listen_option_rejects_an_ssl_prefix_instead_of_ignoring_it():
    assert parse_address("PLAINTEXT://[::1]:9092", "--listen") == ("::1", 9092)
    with pytest.raises(UserError, match="without SSL://"):
        parse_address("SSL://localhost:9092", "--listen")


@pytest.mark.parametrize(
    ("options", "typed", "expected"),
    [
        (["--json"], '\n{"value": "v"}\n \r\n\n', [(None, "v")]),
        (["--key-separator=:"], "k:v\n\n", [("k", "v")]),
        (["--key-separator=\t"], "\t\n\n", [("", "")]),
        ([], "v\n\n", [(None, "v"), (None, "")]),
        (["--binary"], "\ufeffv\r\n", [(None, "\ufeffv\r")]),
        (["--encoding=cp1252"], b"\x80\r\n", [(None, "€")]),
        ([], b"\xff", [(None, {"base64": "/w=="})]),
    ],
)
def test_produce_handles_blank_lines_binary_input_and_encodings(
    terminal, topic, options, typed, expected
):
    terminal.run("produce", topic, *options, typed=typed)
    assert records(terminal, topic) == expected


def test_a_produce_error_counts_blank_lines_in_its_line_number(terminal, topic):
    error = terminal.run("produce", topic, "--key-separator=:", typed="k:v\n\nx\n", status=1)
    assert "Line 3 " in error
    assert " 1 record was stored. " in error


@pytest.mark.parametrize("encoding", MARKED)
def test_input_files_with_a_byte_order_mark_and_crlf_are_accepted(terminal, topic, saved, encoding):
    path = saved("\ufeffk:josé\r\nl:上", encoding)
    terminal.run("produce", topic, "--key-separator=:", "--file", path)
    assert records(terminal, topic) == [("k", "josé"), ("l", "上")]
    document = json.dumps({"partitions": [{"topic": topic, "partition": 0, "offset": 1}]})
    path = saved("\ufeff" + document, encoding)
    assert "offset 1." in terminal.run("topics", "delete-records", "--offset-json-file", path)
    assert read_offsets_file(saved("\ufeffé,t,0,5\r\n", encoding)) == {"é": {("t", 0): 5}}
    assert load_properties(saved("\ufefflog.dirs=josé\r\n", encoding)) == {"log.dirs": "josé"}


@pytest.mark.parametrize("encoding", MARKED)
def test_input_with_a_byte_order_mark_is_transcoded_when_it_arrives_byte_by_byte(encoding):
    chunks = [bytes([byte]) for byte in "\ufeffé😀\n".encode(encoding)]
    assert b"".join(map(Transcoder(None).convert, [*chunks, b""])) == "é😀\n".encode()


@pytest.mark.parametrize("line", [b"\n", b"a\n", b"\xff\n"])
def test_a_first_line_that_is_shorter_than_a_byte_order_mark_is_not_held_back(line):
    transcoder = Transcoder(None)
    assert transcoder.convert(line) == line
    assert transcoder.convert(bytes(range(256))) == bytes(range(256))


@pytest.mark.parametrize("encoding", ["utf-32", "utf-32-le", "utf-32-be", "utf-16-le", "utf-8"])
def test_a_named_encoding_is_used_although_the_input_has_a_mark(terminal, topic, encoding):
    text = "é\nb\n" if encoding == "utf-32" else "\ufeffé\nb\n"
    terminal.run("produce", topic, f"--encoding={encoding}", typed=text.encode(encoding))
    assert records(terminal, topic) == [(None, "é"), (None, "b")]


@pytest.mark.parametrize("mark", ["", "\ufeff"])
@pytest.mark.parametrize("encoding", ["utf-32-le", "utf-32-be"])
def test_utf_32_without_the_option_is_not_stored_in_pieces(terminal, topic, mark, encoding):
    error = terminal.run("produce", topic, typed=f"{mark}a\nb\n".encode(encoding), status=1)
    assert "Add --encoding utf-32" in error
    terminal.run("produce", topic, typed=b"\0\0\0\0\1a\n\0\0\0\0\1b\n")
    assert records(terminal, topic) == [(None, "\0\0\0\0\1a"), (None, "\0\0\0\0\1b")]


def test_latin_1_is_converted_if_it_is_named():
    assert Transcoder("iso-8859-1").convert(b"jos\xe9\x80\n") == "josé\x80\n".encode()


def test_a_properties_file_without_a_mark_is_latin_1_and_not_windows_1252(saved):
    assert load_properties(saved("a=é\x80\x81", "latin-1")) == {"a": "é\x80\x81"}


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        (b"\xef\xbb\xbfa\nb\xe9\n", "line 2 is not UTF-8"),
        ("\ufeff\u0a0a\nb\n".encode("utf-16-le") + b"c", "line 3 is not UTF-16-LE"),
        ("\ufeffa\n".encode("utf-32-le"), "line 1 has a null character"),
    ],
)
def test_a_file_that_is_not_what_its_mark_says_is_refused_by_name(
    terminal, topic, tmp_path, content, problem
):
    (path := tmp_path / "saved").write_bytes(content)
    with pytest.raises(UserError, match=f"saved, {problem}. Save the file as UTF-8"):
        read_offsets_file(str(path))
    with pytest.raises(ConfigError, match=f"saved: {problem}"):
        load_properties(str(path))
    assert f"--file {path} " in terminal.run("produce", topic, "--file", str(path), status=1)


def test_a_properties_file_in_utf_16_without_a_mark_is_refused(saved):
    with pytest.raises(ConfigError, match="null character"):
        load_properties(saved("log.dirs=data\n", "utf-16-le"))


@pytest.mark.parametrize("encoding", ["utf-8", "cp1252", "utf-16-le"])
def test_a_file_in_an_unknown_encoding_causes_one_warning(terminal, topic, saved, encoding):
    _, errors = terminal._run(("produce", topic, "--file", saved("é\né\n", encoding)), "", 0)
    assert errors.count("--encoding") == (encoding != "utf-8")


@pytest.mark.parametrize(
    "text",
    [
        "topic,partition,offset\norders,0,1200\n",
        "orders, 0, 1200 \n",
        "sep=;\r\norders;0;1200;\r\n;;;\r\n",
        '\n \n"orders"\t0\t1200\n\n',
        "# before the release\nNEW-OFFSET,Topic,Partition\r1200,orders,0\r",
    ],
)
def test_an_offsets_file_may_have_a_header_comments_and_other_delimiters(saved, text):
    assert read_offsets_file(saved(text)) == {None: {("orders", 0): 1200}}


@pytest.mark.parametrize("group", ["a;b;c", "#a"])
def test_a_group_name_in_an_offsets_file_is_not_read_as_a_delimiter_or_comment(saved, group):
    assert read_offsets_file(saved(f"{group},t,0,1\n")) == {group: {("t", 0): 1}}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("orders,O,x\norders,1,5", "line 1: 'O' is not"),
        ("orders;0;1,200", "'1,200' is not"),
        ("topic,partition,offset\norders,0,1,200", "line 2: expected topic,partition,offset"),
        ("team,topic,partition,offset\na,orders,0,1", "column 'team'"),
        ("a,orders,0,1\n,orders,1,1", "line 2: the group is missing"),
    ],
)
def test_an_ambiguous_offsets_file_is_refused(saved, text, message):
    with pytest.raises(UserError, match=message):
        read_offsets_file(saved(text))


def test_a_utf8_properties_file_is_read_as_latin_1_with_a_warning(saved, caplog):
    assert load_properties(saved("log.dirs=josé", "latin-1")) == {"log.dirs": "josé"}
    assert load_properties(saved("# josé\nlog.dirs=jos\\u00e9")) == {"log.dirs": "josé"}
    assert not caplog.messages
    assert load_properties(saved("log.dirs=josé")) == {"log.dirs": "josÃ©"}
    (warning,) = caplog.messages
    assert all(word in warning for word in ("log.dirs", "UTF-8", "ISO 8859-1"))


def test_quotes_in_properties_are_kept_with_a_warning(saved, caplog):
    assert load_properties(saved('log.dirs="data"')) == {"log.dirs": '"data"'}
    assert "quotes are part of the value of log.dirs" in caplog.text


def test_non_ascii_arguments_work_in_an_ascii_locale(topic):
    words = ["groups", "reset-offsets", "josé😀", "--topic", topic, "--to-latest", "--json"]
    environment = {**os.environ, "LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONIOENCODING": "ascii"}
    out = subprocess.check_output([sys.executable, "-m", "kbroker", *words], env=environment)
    assert json.loads(out.decode("ascii"))["offsets"][0]["group"] == "josé😀"


def test_the_help_says_how_to_start_a_cluster(shell):
    assert "start a cluster" in shell.run("--help")
