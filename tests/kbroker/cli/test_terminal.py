"""Output on a pseudo-terminal: colours, wrapped tables, live tables and progress."""

import ast
import os
import re
import select
import signal
import struct
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from kbroker.cli.shared.streams import progress
from kbroker.compat.kit.waiting import TIMEOUT_S, attempts, until

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.testing import Kafka

    from .conftest import Terminal

# The tests use a pseudo-terminal.
fcntl, pty, termios = map(pytest.importorskip, ("fcntl", "pty", "termios"))

STYLE = re.compile(r"\x1b\[[0-9;]*m")
# These read markup and emoji codes, unless they get our console or `markup=False`.
READ_MARKUP = ("Console", "get_console", "Live", "Progress", "Status", "TextColumn", "from_markup")
BOLD = "\x1b[1"
COLOUR = re.compile(r"\x1b\[(?:[0-9]+;)*3[0-9]")


class Screen:
    """A `kbroker` process whose standard output and error are a terminal."""

    def __init__(
        self, words: tuple[str, ...], bootstrap: str, columns: int, more: dict[str, str]
    ) -> None:
        self._controller, terminal = pty.openpty()
        fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", 40, columns, 0, 0))
        environment = {
            **{k: v for k, v in os.environ.items() if k not in ("NO_COLOR", "COLUMNS", "LINES")},
            "KAFKA_BOOTSTRAP_SERVERS": bootstrap,
            "TERM": "xterm-256color",
            **more,
        }
        self.process = subprocess.Popen(
            [sys.executable, "-m", "kbroker", *words],
            stdin=subprocess.DEVNULL,
            stdout=terminal,
            stderr=terminal,
            env=environment,
        )
        os.close(terminal)
        self.text = ""

    def read_until(self, is_there: Callable[[str], bool]) -> str:
        """Read until the output satisfies `is_there`, and return all of it."""
        until(lambda: is_there(self.text) or not self.read_some(), lambda: self.text, interval_s=0)
        assert is_there(self.text), self.text
        return self.text

    def finish(self) -> str:
        """Wait for the process to exit with status 0, and return all its output."""
        while self.read_some():
            pass
        assert self.process.wait(TIMEOUT_S) == 0, self.text
        return self.text

    def read_some(self, wait_s: float = TIMEOUT_S) -> bool:
        """Read the available output. Return False once no process has the terminal open."""
        if not select.select([self._controller], [], [], wait_s)[0]:
            return True
        try:
            data = os.read(self._controller, 65536)
        except OSError:  # Linux raises this when the other side is closed
            return False
        self.text += data.decode(errors="replace")
        return bool(data)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self._controller)


@pytest.fixture
def screen(served: Kafka) -> Iterator[Callable[..., Screen]]:
    opened: list[Screen] = []

    def run(*words: str, columns: int = 100, **more: str) -> Screen:
        opened.append(Screen(words, served.bootstrap, columns, more))
        return opened[-1]

    yield run
    for each in opened:
        each.close()


def lines_of(text: str) -> list[str]:
    return [line.rstrip() for line in STYLE.sub("", text).splitlines()]


def test_a_table_on_a_terminal_is_styled_and_has_the_same_cells_as_in_a_pipe(
    terminal: Terminal, screen: Callable[..., Screen]
) -> None:
    drawn = screen("topics", "describe", "orders").finish()
    assert BOLD in drawn
    plain = terminal.run("topics", "describe", "orders")
    assert [line.split() for line in lines_of(drawn)] == [
        line.split() for line in plain.splitlines()
    ]
    assert "\x1b" not in plain


@pytest.mark.slow
def test_the_no_color_variable_disables_colours(screen: Callable[..., Screen]) -> None:
    words = ("topics", "describe", "orders")
    assert COLOUR.search(screen(*words).finish())
    assert not COLOUR.search(screen(*words, NO_COLOR="1").finish())


@pytest.mark.slow
def test_a_table_wider_than_the_terminal_wraps_instead_of_being_truncated(
    screen: Callable[..., Screen],
) -> None:
    words = ("configs", "describe", "--topic", "orders", "--all")
    for columns in (40, 100, 250):
        drawn = lines_of(screen(*words, columns=columns).finish())
        assert max(map(len, drawn)) <= columns
        assert not any("…" in line for line in drawn)
        assert any("DYNAMIC_TOPIC" in line for line in drawn)
        if columns > 40:
            assert any(line.split()[:2] == ["retention.ms", "100000"] for line in drawn)


def test_watch_updates_a_table_until_ctrl_c_and_restores_the_cursor(
    terminal: Terminal, screen: Callable[..., Screen]
) -> None:
    terminal.run("topics", "create", "watched:1")
    terminal.run("produce", "watched", typed="1\n2\n3\n")
    reset = ("groups", "reset-offsets", "watchers", "--topic", "watched", "--to-offset")
    terminal.run(*reset, "1", "--execute")
    watching = screen("groups", "describe", "watchers", "--watch", "0.2")
    watching.read_until(lambda text: "lag 2" in text and "PER SECOND" in STYLE.sub("", text))
    terminal.run(*reset, "3", "--execute")
    watching.read_until(lambda text: "lag 0" in text)
    watching.process.send_signal(signal.SIGINT)
    # Read before the wait, because an unread terminal blocks the writer.
    until(lambda: not watching.read_some(), lambda: watching.text, interval_s=0)
    assert watching.process.wait(TIMEOUT_S) == 130
    assert "Traceback" not in watching.text
    assert watching.text.rindex("\x1b[?25h") > watching.text.rindex(
        "\x1b[?25l"
    )  # the cursor is back


@pytest.mark.slow
def test_a_name_with_markup_or_an_emoji_code_stays_text(
    terminal: Terminal, screen: Callable[..., Screen]
) -> None:
    name = "billing:email:[b]v1[/]"
    terminal.run("groups", "reset-offsets", name, "--topic", "orders", "--to-latest", "--execute")
    assert name in STYLE.sub("", screen("groups", "describe", name).finish()).splitlines()[0]
    watching = screen("groups", "describe", name, "--watch", "0.2")
    watching.read_until(lambda text: name in STYLE.sub("", text))


def test_a_progress_bar_shows_a_name_as_it_is(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(progress, "DELAY_S", 0)
    meter = progress.Meter("{0}:email:[/]\x1b", None, is_shown=True)
    meter.update(1, 1, 1)
    meter.stop()
    assert "{0}:email:[/]\\x1b" in capsys.readouterr().err


def test_every_console_of_rich_comes_from_one_function() -> None:
    root = Path(__file__).parents[3]
    paths = [path for top in ("kbroker", "compat") for path in (root / top).rglob("*.py")]
    found = {
        (path.name, name)
        for path in paths
        if re.search(r"(from|import) rich\b", text := path.read_text(encoding="utf-8"))
        for call in ast.walk(ast.parse(text))
        if isinstance(call, ast.Call)
        and (name := ast.unparse(call.func).rpartition(".")[2]) in READ_MARKUP
        and f"class {ast.unparse(call.func)}:" not in text
        and (name == "Console" or not re.search(r"console=|markup=False", ast.unparse(call)))
    }
    assert found == {("terminal.py", "Console")}


def test_watch_on_a_terminal_that_cannot_redraw_prints_one_plain_table_after_another(
    terminal: Terminal, screen: Callable[..., Screen]
) -> None:
    name = "dumb\x1b[2J"
    terminal.run("groups", "reset-offsets", name, "--topic", "orders", "--to-latest", "--execute")
    watching = screen("groups", "describe", name, "--watch", "0.1", TERM="dumb")
    assert "\x1b" not in watching.read_until(lambda text: text.count("PARTITION") >= 2)


@pytest.mark.slow
def test_watch_into_a_pipe_prints_plain_text_and_exits_when_the_pipe_closes(
    terminal: Terminal, served: Kafka
) -> None:
    terminal.run(
        "groups", "reset-offsets", "piped", "--topic", "orders", "--to-latest", "--execute"
    )
    for option, sign in (("--json", '"group":"piped"'), ("--state", "piped  Empty  classic")):
        process = subprocess.Popen(
            [
                sys.executable,
                "-m",
                "kbroker",
                "groups",
                "describe",
                "piped",
                option,
                "--watch",
                ".1",
            ],
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            env={**os.environ, "KAFKA_BOOTSTRAP_SERVERS": served.bootstrap},
        )
        assert process.stdout is not None
        assert process.stderr is not None
        seen = 0
        for line in process.stdout:
            seen += sign in line
            if seen == 3:
                break
        assert seen == 3
        process.stdout.close()
        assert process.wait(TIMEOUT_S) == 141
        assert process.stderr.read() == ""
        process.stderr.close()


@pytest.mark.slow
def test_consume_escapes_terminal_control_characters_in_records(
    terminal: Terminal, screen: Callable[..., Screen]
) -> None:
    terminal.run("produce", "hostile", "--key", "k", typed=b"a\x1b[2Jb\xff\x07\n")
    words = ("consume", "hostile", "--from-beginning", "--until-end")
    assert "a\\x1b[2Jb\\xff\\x07" in screen(*words).finish()
    assert "\x1b[2J" not in screen(*words, "--verbose").finish()


def test_a_long_produce_shows_progress_on_a_terminal(
    tmp_path: Path, terminal: Terminal, screen: Callable[..., Screen]
) -> None:
    terminal.run("topics", "create", "much:1")
    fifo = tmp_path / "fifo"
    os.mkfifo(fifo)
    producing = screen("produce", "much", "--file", str(fifo))
    with fifo.open("wb", buffering=0) as writer:
        for _ in attempts(lambda: producing.text, interval_s=0):
            writer.write(b"x" * 100 + b"\n")
            if producing.read_some(0.05) and "records" in producing.text:
                break
    assert re.search(r"[\d,]+ records +[\d.]+ MB", STYLE.sub("", producing.finish()))
