import shlex

import pytest

from kbroker.drills.judging import repeat_command
from kbroker.drills.options import Options
from kbroker.drills.reports.files import json_text, junit_text
from kbroker.drills.reports.page import html_text
from kbroker.drills.reports.passwords import without_passwords
from kbroker.system import commands

from .outcomes import drill, finding, moment, report


def published(command, *words, **asked):
    options = Options(command=shlex.split(command), repeat=["kbroker", "drill", *words], **asked)
    calm = drill("calm", repeat=repeat_command(options, "calm"))
    return without_passwords(report(calm, command=options.command), options)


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
        ["kbroker", "drill", "--only", "calm", "--", *got.command]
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
    assert "--env 'DB_PASSWORD=[hidden]' --env A=1 --only calm" in got.drills[0].repeat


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
        drill("calm", lost, reason=text, output=text, timeline=[moment(1, "process", text)])
    )
    got = without_passwords(printed, options)
    for form in (html_text, json_text, junit_text):
        assert "login with [hidden] failed" in form(got)
        assert "hunter2" not in form(got)
