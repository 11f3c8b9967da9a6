import re
import shlex
import subprocess

import pytest

from kbroker.common.inputs import UserError, parse_topic
from kbroker.common.text import cut
from kbroker.drills.commands import repeat_command
from kbroker.drills.options import Options
from kbroker.drills.reports.files import json_text, junit_text
from kbroker.drills.reports.page import html_text
from kbroker.drills.reports.passwords import Passwords
from kbroker.drills.runner import run_drills
from kbroker.drills.search import drilled
from kbroker.harness.control.seed import Seed
from kbroker.system import commands
from tests.kbroker.drills.samples import options
from tests.kit.signals import needs_posix

from .outcomes import drill, finding, moment, report


def published(command, *words, **asked):
    options = Options(command=shlex.split(command), repeat=["kbroker", "drill", *words], **asked)
    baseline = drill("baseline", repeat=repeat_command(options, "baseline"))
    return Passwords(options, {}).with_hidden_commands(report(baseline, command=options.command))


@pytest.mark.parametrize(
    "command",
    [
        "app --password=@@",
        "app --db-password @@ --verbose",
        "java -Dspring.datasource.password=@@ -jar a.jar",
        "env PGPASSWORD=@@ API_KEY=@@ DB_PASS=@@ app",
        "app postgres://ada:@@@db/shop redis://:@@@cache",
        "app 'ada:@@@tcp(db:3306)/shop'",
        "app 'jdbc:postgresql://db/shop?password=@@&ssl=true' 'Server=db;Pwd=@@;'",
        "sh -c 'PGPASSWORD=@@ psql; app --token @@; mysql -u root -p@@ shop'",
        """sh -c 'app --secret "@@" x'""",
        """app '{"password": "@@", "user": "ada"}'""",
        "curl -u ada:@@ -H 'Authorization: Bearer @@' -H 'X-Api-Key: @@' x",
        "redis-cli -h cache -a @@ get x",
    ],
)
@pytest.mark.parametrize("password", ["ok", "s3!cr.et"])
def test_only_the_password_in_a_command_is_hidden(command, password):
    got = published(command.replace("@@", password))
    assert got.command == shlex.split(command.replace("@@", "[hidden]"))
    assert got.drills[0].repeat == commands.join(
        ["kbroker", "drill", "--only", "baseline", "--", *got.command]
    )
    assert got.drills[0].result == "ok"


@pytest.mark.parametrize(
    "command",
    [
        "pytest -p no:x -k test_password --pass-through tests/test_token.py::test_a",
        "docker run -u 1000:1000 -p80:80 --password-file secret.txt http://db:80/a@b",
        "sh -c 'PGPASSWORD=$PASSWORD psql'",
    ],
)
def test_a_command_without_a_password_stays(command):
    assert published(command).command == shlex.split(command)


def test_a_variable_on_the_command_line_is_hidden_with_its_spaces_and_quotes():
    got = published("app", "--env", "DB_PASSWORD=it's a; b", "--env", "A=1")
    assert "--env 'DB_PASSWORD=[hidden]' --env A=1 --only baseline" in got.drills[0].repeat


def test_a_command_from_the_options_file_shows_only_its_program():
    got = published("app anything", is_command_in_file=True)
    assert got.command == ["app", "[arguments in the options file]"]


@pytest.mark.parametrize(
    "asked",
    [
        {"env": {"DB_PASSWORD": "hunter2"}},
        {"setup": "psql postgres://ada:hunter2@db"},
        {"results": "mysql -phunter2"},
        {"feed": "curl -u ada:hunter2 x"},
        {"signal_command": "TOKEN=hunter2 x {signal}"},
        {"settings": {"ssl.key.password": "hunter2"}},
    ],
)
def test_a_password_of_any_option_is_hidden_wherever_it_was_printed(asked):
    options = Options(command=["app"], is_service=True, **asked)
    text = "login with hunter2 failed"
    lost = finding("lost", message=text, results=[text])
    printed = report(
        drill("baseline", lost, reason=text, output=text, timeline=[moment(1, "process", text)])
    )
    got = Passwords(options, {}).hide_in(printed)
    for form in (html_text, json_text, junit_text):
        assert "login with [hidden] failed" in form(got)
        assert "hunter2" not in form(got)


@pytest.mark.parametrize(
    ("variable", "text"),
    [
        ("DB_PASSWORD=hunter2", "login with <hunter2> failed"),
        ("API_TOKEN=swordfish", "<swordfish>, but no swordfishes"),
        ("DB_PASS=123456", "<123456> is not record 91234567"),
        ("DATABASE_URL=mysql://ada:a%40b!c@db", "ada:<a%40b!c>@db or <a@b!c>"),
        ('SECRET_KEY=a"b c', '{"k": "<a\\"b c>"} or <a%22b%20c>'),
        ("PGPASSWORD=postgres", "postgres://postgres:<postgres>@db has no role postgres"),
        ("DB_PASSWORD=1", "1 result is missing: password=<1>"),
        ("DB_PASSWORD=lost", "o1 was lost"),
        ("DB_PASSWORD=orders", "fetched from orders-1"),
        ("PWD=/gone/shop", "/gone/shop/app.py"),
        (f"GOOGLE_APPLICATION_CREDENTIALS={__file__}", __file__),
        ("TOKENIZER=wordpiece", "wordpiece"),
    ],
)
def test_a_password_of_the_environment_is_hidden_and_ordinary_text_stays(variable, text):
    options = Options(command=["app"], seed=Seed([parse_topic("orders")]))
    passwords = Passwords(options, dict([variable.split("=", 1)]))
    hidden = passwords.hide(text.replace("<", "").replace(">", ""))
    assert hidden == re.sub("<.*?>", "[hidden]", text)


def test_the_start_of_a_password_is_hidden_in_a_line_that_was_cut():
    passwords = Passwords(Options(command=["app"]), {"TOKEN": "abc123def456"})
    assert passwords.hide(cut("with abc123def456", 15)) == "with [hidden]... (2 more characters)"


@needs_posix("sh")
@pytest.mark.parametrize("form", [Passwords.with_working_commands, Passwords.with_hidden_commands])
def test_the_command_that_repeats_a_bug_names_the_variable_and_still_works(form):
    environment = {"PW": "x", "DB_PASSWORD": "it's $ecret"}
    command = ["app", "--password", "it's $ecret", "", "--dsn=a it's $ecret b"]
    options = Options(command=command, repeat=["printf", "%s|", "A_TOKEN=it's $ecret"])
    failed = drill("a", finding("lost"), repeat=repeat_command(options, "a"))
    (bug,) = form(Passwords(options, environment), report(failed)).bugs
    assert "ecret" not in bug.repeat + bug.example.repeat
    printed = subprocess.check_output(["/bin/sh", "-c", bug.repeat], env=environment, text=True)
    assert printed.split("|")[:-1] == [options.repeat[2], "--only", "a", "--", *command]


def test_a_password_that_was_typed_stays_only_in_the_command_for_the_terminal():
    options = Options(command=["app", "--password=hunter2"])
    typed = report(drill("a", finding("lost"), repeat=repeat_command(options, "a")))
    passwords = Passwords(options, {})
    assert passwords.with_working_commands(passwords.hide_in(typed)) == typed
    assert "hunter2" not in repr(passwords.with_hidden_commands(typed))


async def test_results_sentences_and_errors_of_a_run_have_no_password(monkeypatch):
    async def drill_service(options, on_result, *_):
        options.on_long_work("with hunter2")
        on_result(drill("baseline", reason="with hunter2"))
        raise UserError("with hunter2")

    told = []
    monkeypatch.setenv("DB_PASSWORD", "hunter2")
    monkeypatch.setattr(drilled, "drill_service", drill_service)
    options = Options(command=["app"], is_service=True, on_long_work=told.append)
    with pytest.raises(UserError) as raised:
        await run_drills(options, lambda result: told.append(result.reason))
    assert [*told, str(raised.value)] == ["with [hidden]"] * 3


@pytest.mark.parametrize(
    ("name", "is_hidden"),
    [
        *(
            (each, True)
            for each in ("DB_PASSWORD_PROD", "DB_PASSWORD2", "DB_PW", "SECRET_KEY_BASE")
        ),
        ("DB_PASSWORD_FILE", False),
    ],
)
def test_a_variable_has_a_password_under_its_less_usual_names_too(name, is_hidden):
    given = {name: "x7Hq-29zk"}
    for each in (Passwords(options(), given), Passwords(options(env=given), {})):
        assert ("x7Hq" not in each.hide("got x7Hq-29zk")) is is_hidden


@pytest.mark.parametrize("password", ["correcthorsebattery", "8143920571638204957"])
def test_a_word_or_a_number_is_hidden_where_its_line_was_cut(password):
    hidden = Passwords(options(), {"DB_PASSWORD": password}).hide(cut(f"got {password}", 19))
    assert hidden == "got [hidden]... (4 more characters)"
