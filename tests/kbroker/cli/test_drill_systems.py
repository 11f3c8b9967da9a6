"""What describes a system reaches `Options`, from a file, the command line and `drill()`."""

import os
import shlex
import tomllib
from dataclasses import replace

import pytest

from kbroker.cli import drill as command
from kbroker.cli.shared.options.arguments import Parser
from kbroker.common.inputs import UserError
from kbroker.drills import example, runner
from kbroker.drills.commands import repeat_command
from kbroker.drills.options.reading import SERVICES_MAX
from kbroker.drills.options.services import ServiceOptions
from kbroker.drills.options.templates import FileTemplate
from kbroker.drills.report_types import DrillReport
from kbroker.drills.reports.passwords import Passwords
from kbroker.testing import InvalidArgument, drill
from tests.kbroker.drills.reports import outcomes
from tests.kit.tables import for_each_row

FILE = """
expect = "exactly-once"
directory = "shared"
signal-command = "docker kill -s {signal} {service}"
link.db = "localhost:5432"
[env]
LEVEL = "info"

[services.orders]
command = ["node", "my index.js", 7]
directory = "orders"
link = { db = "localhost:6543", pay = "pay-2" }
template = "app.json.in"
ordered = false
[services.orders.env]
LEVEL = "a=b"
spring.port = "{pay-2.port}"

[services.pay-2]
command = "java -jar 'my pay.jar'"
template = ["{service}.ini.in"]
setup = "reset"
results = "list"
signal_command = "kill -{signal} 1"
expect = "at-least-once"
ordered = true
"""
SERVICES = [
    ServiceOptions(
        name="orders",
        command=["node", "my index.js", "7"],
        directory="orders",
        env={"LEVEL": "a=b", "spring.port": "{pay-2.port}"},
        templates={"orders/app.json": FileTemplate("{port}", mode=0o600)},
        links={"db": ("localhost", 6543), "pay": "pay-2"},
        signal_command="docker kill -s {signal} {service}",
        is_ordered=False,
    ),
    ServiceOptions(
        name="pay-2",
        command=["java", "-jar", "my pay.jar"],
        directory="shared",
        env={"LEVEL": "info"},
        templates={"shared/pay-2.ini": FileTemplate("{port}", mode=0o600)},
        links={"db": ("localhost", 5432)},
        setup="reset",
        results="list",
        signal_command="kill -{signal} 1",
        expect="at-least-once",
        is_ordered=True,
    ),
]
A, B = '[services.a]\ncommand = "x"\n', '[services.b]\ncommand = "y"\n'


class Started(Exception):
    pass


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    """Make the services' folders, and let a run end as soon as it has its options."""

    async def run_drills(options, *_, **__):
        raise Started(options)

    monkeypatch.setattr(runner, "run_drills", run_drills)
    monkeypatch.setattr(command, "run_drills", run_drills)
    monkeypatch.setattr(command, "start_logging", lambda _: None)
    monkeypatch.chdir(tmp_path)
    for each in (tmp_path / "orders/app.json.in", tmp_path / "shared/{service}.ini.in"):
        each.parent.mkdir()
        each.write_text("{port}")
        each.chmod(0o600)


def run(*words):
    command.add_arguments(parser := Parser(prog="kbroker drill"))
    return command.run(parser.parse_args(words))


def options_of(start, *words, **keywords):
    with pytest.raises(Started) as started:
        start(*words, **keywords)
    return started.value.args[0]


def with_file(text, *words):
    with open("drill.toml", "w", encoding="utf-8") as file:
        file.write(text)
    return run("--options", "drill.toml", *words)


def from_python(**more):
    shared = {"directory": "shared", "links": {"db": "localhost:5432"}, "env": {"LEVEL": "info"}}
    table = tomllib.loads(FILE)
    more |= {"services": table["services"], "signal_command": table["signal-command"]}
    return options_of(drill, **shared, **more)


def test_each_service_gets_its_own_values_over_the_shared_ones():
    options = options_of(with_file, FILE)
    assert (options.services, options.is_service, options.command) == (SERVICES, True, [])


def test_the_function_takes_the_same_tables():
    assert from_python().services == SERVICES


def test_the_function_also_takes_paths_and_its_own_keywords(tmp_path):
    table = {"command": [tmp_path], "directory": tmp_path / "orders", "setup": None}
    table |= {"links": {"db": "h:1"}, "templates": ["app.json.in"]}
    (service,) = options_of(drill, services={"a": table}).services
    assert (service.command, service.links) == ([str(tmp_path)], {"db": ("h", 1)})
    assert list(service.templates) == [str(tmp_path / "orders/app.json")]


@pytest.mark.parametrize("read", [from_python, lambda: options_of(with_file, FILE)])
def test_the_command_that_repeats_a_drill_describes_the_same_system(read):
    words = shlex.split(repeat_command(read(), "zombie"))
    assert words[-2:] == ["--only", "zombie"]
    assert options_of(run, *words[2:]).services == SERVICES


def test_the_command_line_replaces_one_key_of_a_service():
    words = ("--services", "pay-2.link.db=pg:1", "--services", "pay-2.command=go run .")
    changed = replace(SERVICES[1], command=["go", "run", "."], links={"db": ("pg", 1)})
    assert options_of(with_file, FILE, *words).services == [SERVICES[0], changed]


def test_the_templates_of_a_single_service_are_in_its_directory_too():
    given = options_of(run, "--service", "--directory=orders", "--template=app.json.in", "--", "x")
    called = options_of(drill, ["x"], service=True, directory="orders", templates=["app.json.in"])
    assert list(given.templates) == list(called.templates) == ["orders/app.json"]


@pytest.mark.parametrize(
    ("line", "fixed"),
    [
        ("registry = true", []),
        ("registry = true\njobs = 2", []),
        ("console = true", []),
        ("registry = 8081", ["--registry"]),
    ],
)
def test_an_http_service_has_a_fixed_port_only_if_the_user_names_one(line, fixed):
    assert options_of(with_file, f"{line}\n{FILE}").fixed_ports == fixed


SIGNAL = 'signal-command = "docker compose kill -s {signal}"\n'
ACCEPT = '[[accept]]\nreason = "r"\nharm = "lost"\nscenarios = "commit+sigkill"\n'
MISTAKES = [
    ("[services]", "a table for each service"),
    ('services = ["a"]', "a table for each service"),
    ('[[services]]\nname = "a"', "a table for each service"),
    ('[services]\na = "x"', "services.a must be a table"),
    ("[services.a]", r"\[services.a\]: The command is missing"),
    ("[services.a]\ncommand = 1", "a text or a list of words"),
    ('[services.a]\ncommand = "\'"', "command: No closing quotation"),
    ('[services.Pay]\ncommand = "x"', "'Pay' cannot be a service's name"),
    ('[services."a.b"]\ncommand = "x"', "'a.b' cannot be a service's name"),
    ('[services.job]\ncommand = "x"', "is a placeholder"),
    ("".join(A.replace(".a", f".s{n}") for n in range(SERVICES_MAX + 1)), "at most 20 services"),
    (f"service = false\n{A}", "service cannot be false"),
    (f'command = "x"\n{A}', r"no command of its own.*\[services.a\]"),
    (f'results = "x"\n{A}', "no results of its own"),
    (f'template = "orders/app.json.in"\n{A}', "no template of its own"),
    (f'feed = "curl :{{port}}"\n{A}', "has no {port}. Name the service, as in {a.port}"),
    (f'{A}seed = "x"', r"seed is an option.* of \[services.a\].*above the first table\.$"),
    (f"[services]\nbudget = 1\n{A}", r"budget is an option.* of \[services\]"),
    (f'{A}[services.a.env]\nresults = "x"', r"part of \[services.a.env\].*above that header"),
    (f"{A}[services.a.link]\nbudget = 1", r"part of \[services.a.link\].*above the first table"),
    (f'[env]\nsetup = "x"\n{A}', r"setup is an option.* of \[env\]"),
    ('services.a = { command = "x", feed = "y" }', r"feed is an option.* of \[services.a\]"),
    (f'{A}resuts = "x"', "Unknown key 'resuts'. Did you mean results"),
    (f'{A}{SIGNAL}signal_command = "x"', "given twice"),
    (f'{A}setup = ["x", "y"]', "Join the commands with &&"),
    (f"{A}setup = []", "setup is empty"),
    (f'{A}setup = ""', "setup is empty"),
    (f"{A}setup = true", "cannot be true or false"),
    (f'{A}setup.x = "y"', "cannot be a table"),
    (f'{A}env = "x"', "env must be a table"),
    (f'{A}env = {{ "a.b" = 1, a.b = 2 }}', "env has a.b twice"),
    (f'{A}ordered = "yes"', "must be true or false"),
    (f'{A}expect = "exactly_once"', "Did you mean exactly-once"),
    (f'{A}directory = "nowhere"', r"\[services.a\]: There is no directory 'nowhere'"),
    (f'directory = "nowhere"\n{A}', "There is no directory 'nowhere'"),
    (f'{A}template = "app.json.in"', r"\[services.a\]: --template app.json.in"),
    (f'directory = "orders"\n{A}template = "app.json.in"\n{B}template = "app.json.in"', "both"),
    (f'{A}link.x = "a"', "leads to the service itself"),
    (f'{A}link.x = "bb"\n{B}', "neither HOST:PORT nor a service. Did you mean b"),
    (f'{A}link.x = "h:0"', "the host and the port are both needed"),
    (f'{A}link.b = "h:1"\n{B}', "could mean either"),
    (f'{A}link.service = "h:1"', "the name of a placeholder"),
    (f'link.b = "b"\n{A}{B}', "cannot be shared"),
    (f'{A}signal-command = "x"', r"\[services.a\]: signal-command must contain {signal}"),
    (f'{SIGNAL}{A}directory = "orders"\n{B}', "cannot tell a and b apart"),
    (f"{A}{SIGNAL}{B}{SIGNAL}", "cannot tell a and b apart"),
    (f"port = 9092\n{A}", "cannot use a fixed port"),
    (f'{A}{B}{ACCEPT}service = "bb"', "Unknown service 'bb'. Did you mean b"),
    (f'command = "x"\n{ACCEPT}service = "a"', r"service needs \[services\]"),
    (f"{A}{ACCEPT}service = true", r"service is an option.* of \[\[accept\]\]"),
    (f'{A}[[keep]]\nscenarios = "aa:commit+sigkill"', "Unknown service 'aa'.*Did you mean a"),
    (f'{A}[[keep]]\nscenarios = "a:crash-after-commit"', r"is a drill.*a:commit\+sigkill"),
    (f'invariant = ""\n{A}', "--invariant is empty"),
    (f'exactly-once = "paid"\nignore = "p*"\n{A}', "cannot check paid"),
]


@for_each_row(("text", "message"), MISTAKES)
def test_a_mistake_in_the_file_is_explained(text, message):
    with pytest.raises(UserError, match=message):
        with_file(text)


@pytest.mark.parametrize(
    "text",
    [
        f'{A}{SIGNAL}directory = "orders"\n{B}{SIGNAL}',
        f'env = ["setup=x"]\n{A}setup = "y"',
        f'{A}env = ["results=x"]\n{B}results = "y"',
        f'{A}link = {{ feed = "feed" }}\n[services.feed]\ncommand = "y"',
        '[services]\na.command = "x"\nb = { command = "y" }',
    ],
)
def test_a_valid_file_that_resembles_a_mistaken_one_is_read(text):
    assert options_of(with_file, text).named_services


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["--", "x"], "no command of its own"),
        (["--results", "x"], "no results of its own"),
        (["--services", "secret"], "expected NAME.KEY=VALUE"),
        (["--services", "a.env=secret"], "expected a.env.NAME=VALUE"),
        (["--services", "c.setup=x"], r"\[services.c\]: The command is missing"),
        (["--services", "a.setup=x", "--services", "a.setup=y"], "only one value"),
    ],
)
def test_a_command_line_that_does_not_fit_a_system_is_refused(words, message):
    with pytest.raises(UserError, match=message) as refusal:
        with_file(A, *words)
    assert "secret" not in str(refusal.value)


@pytest.mark.parametrize("services", [{}, ["a"], {"a": {"command": ["x"], "template": "no.in"}}])
def test_the_function_raises_invalid_argument_for_wrong_services(services):
    with pytest.raises(InvalidArgument):
        drill(services=services)


def test_known_failures_may_name_a_service_its_links_and_an_aim():
    scenarios = ["orders:pay.2+reset", "pay-2:commit@billing+eviction"]
    tables = f'{ACCEPT}service = "pay-2"\n[[keep]]\nscenarios = {scenarios}'
    options = options_of(with_file, FILE + tables)
    assert (options.accepted[0].service, options.kept) == ("pay-2", scenarios)
    assert from_python(keep=[{"scenarios": scenarios}]).kept == scenarios


def test_the_list_takes_the_scenarios_of_a_system(capsys):
    assert with_file(FILE, "--list", "--only", "orders:pay.2+reset") == 0
    assert run("--example", "system", "--list", "--only", example.SYSTEM_DRILL) == 0
    names = [each.split()[0] for each in capsys.readouterr().out.splitlines()]
    assert names == ["orders:pay.2+reset", example.SYSTEM_DRILL]
    assert not os.path.exists(example.SYSTEM.folder)


def test_the_example_of_a_system_is_written_whole_and_drilled(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", os.environ["PATH"])  # the example changes it
    options = options_of(run, "--example", "system")
    assert [each.name for each in options.services] == ["orders", "payments", "shipping"]
    assert options.only == [example.SYSTEM_DRILL]
    assert repeat_command(options, "zombie") == "kbroker drill --example system --only zombie"
    packaged = os.listdir(os.path.join(os.path.dirname(example.__file__), "system"))
    written = os.listdir(tmp_path / example.SYSTEM.folder)
    assert set(written) == {each for each in packaged if not each.startswith("__")}


@pytest.mark.parametrize("password", ["s3cr3t-one", "s3cr3t it's", "s3"])
@pytest.mark.parametrize(
    "place",
    [
        lambda text: {"services": {"a": {"command": ["x", f"--password={text}"]}}},
        lambda text: {"services": {"a": {"command": ["x", "--token", text]}}},
        lambda text: {"services": {"a": {"command": "x", "env": {"DB_PASSWORD": text}}}},
        lambda text: {"services": {"a": {"command": "x", "setup": f'PGPASSWORD="{text}" psql'}}},
        lambda text: {"services": {"a": {"command": "x", "results": f'mysql -p"{text}"'}}},
        lambda text: {"services": {"a": {"command": "x"}}, "invariant": f'PW="{text}" check'},
    ],
)
def test_a_password_of_a_service_is_hidden_in_output_and_in_the_command(place, password):
    options = options_of(drill, **place(password))
    passwords = Passwords(options, {})
    baseline = outcomes.drill("baseline", repeat=repeat_command(options, "baseline"))
    report = DrillReport(command=options.command, is_service=True, drills=[baseline])
    hidden = passwords.with_hidden_commands(report).drills[0].repeat
    assert ("[hidden]" in hidden, "s3" in hidden, "it'" in hidden) == (True, False, False)
    assert "check" in hidden or not options.invariant
    assert passwords.with_working_commands(report).drills[0].repeat == baseline.repeat
    assert passwords.hide(f"got {password}") == f"got {'s3' if password == 's3' else '[hidden]'}"


def test_a_password_in_the_template_of_a_service_is_hidden(tmp_path):
    (tmp_path / "orders/app.json.in").write_text('{"password": "s3cr3t-one"}')
    assert Passwords(options_of(with_file, FILE), {}).hide("got s3cr3t-one") == "got [hidden]"
