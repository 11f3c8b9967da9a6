import os
from dataclasses import replace

import pytest

from kbroker.drills.options.services import ServiceOptions
from kbroker.drills.options.templates import FileTemplate
from kbroker.drills.run.services.resource_usage import Usage
from kbroker.drills.search.jobs.choosing import choose, is_open
from kbroker.system.usage.interface import Machine
from tests.kbroker.drills.samples import options

GB = 1 << 30
TWO_CORES = Machine(2, 16 * GB)
SERVER = ("localhost", 5432)
DATABASE = {
    "links": {"db": SERVER},
    "setup": "createdb shop_{job}",
    "results": "psql shop_{job}",
    "env": {"URL": "pg://{db}/shop_{job}"},
}
STATE = {"setup": "rm -rf state/{job}", "env": {"STATE": "./state/{job}/{instance}"}}


def chosen(asked, machine=TWO_CORES, **used):
    return choose(replace(options(), **asked), Usage(**{"is_seen": True} | used), machine)


@pytest.mark.parametrize(
    ("asked", "used"),
    [
        ({}, {}),
        (DATABASE, {}),
        (DATABASE | {"env": {"H": "{db.host}", "D": "s{job}"}, "setup": "mk {db} s{job}"}, {}),
        (STATE, {"files": {"/srv/state/1/1/lock"}}),
        ({"env": {"PORT": "808{job}"}}, {"ports": {8081}}),
        ({"feed": "curl localhost:{port}"}, {}),
        ({"templates": {"a-{job}.json": FileTemplate("")}}, {"files": {"/srv/a-1.json"}}),
        (
            {"command": ["sh", "-c", "a $KBROKER_DRILL_JOB"], "setup": "rm o${KBROKER_DRILL_JOB}"},
            {"files": {"/srv/o1"}},
        ),
    ],
)
def test_a_service_that_shares_nothing_gets_three_jobs_for_each_core(asked, used):
    assert chosen(asked, **used) == (6, "Using 6 jobs. --jobs sets another number.")


def test_a_run_that_fails_on_warnings_gets_one_job():
    assert chosen({"fail_on": "warning"}).jobs == 1


@pytest.mark.parametrize(
    ("asked", "used", "remedy"),
    [
        ({"setup": "psql -c 'truncate invoices'"}, {}, "with {job} in --setup"),
        (DATABASE | {"results": "psql shop"}, {}, "with {job} in --results"),
        (DATABASE | {"setup": "createdb ${job}"}, {}, "with {job} in --setup"),
        (DATABASE | {"env": {"URL": "pg://{db}/shop"}}, {}, "address for db"),
        (DATABASE | {"links": {"db": SERVER, "cache": SERVER}}, {}, "address for cache"),
        (DATABASE | {"env": {"HOST": "{db}", "NAME": "shop_{job}"}}, {}, "or pass --jobs"),
        ({"links": {"job": SERVER}, "env": {"URL": "{job}"}}, {}, "address for job"),
        (STATE | {"env": {"A": "b"}}, {}, "tell the service its {job}"),
        ({"command": ["a", "{job}"], "setup": "rm {job}"}, {}, "add --env 'JOB={job}'"),
        (DATABASE | {"invariant": "check shop"}, {}, "with {job} in --invariant"),
        ({"feed": "curl localhost:8080"}, {}, "into --feed"),
        ({"templates": {"a.json": FileTemplate("{job}")}}, {}, "name of --template a.json.in"),
        ({"port": 9092}, {}, "fixed port of the broker"),
        ({"fixed_http_ports": ["--registry"]}, {}, "fixed port of --registry"),
        ({"signal_command": "docker kill -s {signal} a"}, {}, "cannot see"),
        ({}, {"is_seen": False}, "cannot see"),
        ({}, {"has_all_files": False}, "too many files"),
        ({}, {"ports": {8080}}, "listen on {port}, and not on 8080"),
        (DATABASE, {"servers": {"port 6379"}}, "the server at port 6379"),
        (STATE, {"files": {"/srv/state/12", "/srv/z1"}}, "/srv/state/12 and 1 more"),
        ({"env": {"JOB": "{job}"}}, {"files": {os.path.abspath("1/a.db")}}, "path of 1/a.db"),
    ],
)
def test_anything_shared_leaves_one_job_and_says_what_to_add(asked, used, remedy):
    count, sentence = chosen(asked, **used)
    assert count == 1
    assert remedy in sentence


@pytest.mark.parametrize(
    ("machine", "used", "count", "words"),
    [
        (Machine(64, 500 * GB), {}, 8, "8 jobs"),
        (TWO_CORES, {"cpu_s": 6}, 3, "3 jobs"),
        (Machine(0.5, 16 * GB), {}, 1, "too little CPU"),
        (Machine(2, 7 * GB), {"memory_bytes": GB}, 2, "2 jobs"),
        (Machine(2, 2 * GB), {"memory_bytes": GB}, 1, "too little free memory"),
    ],
)
def test_the_scarcest_resource_limits_the_jobs(machine, used, count, words):
    choice = chosen({}, machine, **used)
    assert choice.jobs == count
    assert words in choice.sentence


@pytest.mark.parametrize(
    ("asked", "expected"),
    [
        ({}, True),
        ({"only": ["deployment", "zombie"]}, True),
        ({"only": ["deployment"]}, False),
        ({"only": ["write+sigkill", "fetch+lost-response"]}, False),
        ({"chooses_jobs": False}, False),
    ],
)
def test_a_given_number_or_a_history_of_scenarios_leaves_no_choice(asked, expected):
    assert is_open(options(**{"chooses_jobs": True} | asked)) is expected


def system(shared=(), **payments):
    orders = ServiceOptions(name="orders", command=["a"], links={"payments": "payments"})
    services = [orders, ServiceOptions(name="payments", command=["b"], **payments)]
    return {"command": [], "named_services": services, **dict(shared)}


@pytest.mark.parametrize(
    ("asked", "used"),
    [
        (system(), {}),
        (system(**DATABASE), {}),
        (system(DATABASE | {"results": None}), {}),
        (system({"feed": "curl localhost:{orders.port}"}), {}),
        (system({"env": {"STATE": "{service}-{job}"}}), {"files": {"/srv/payments-1/lock"}}),
    ],
)
def test_a_system_that_shares_nothing_gets_several_jobs(asked, used):
    assert chosen(asked, **used).jobs == 6


@pytest.mark.parametrize(
    ("asked", "remedy"),
    [
        (system(**DATABASE | {"results": "psql shop"}), "{job} in the results of payments"),
        (system(setup="rm {job}"), "tell payments its {job}"),
        (system({"setup": "rm {job}"}), "tell each service its {job}"),
        (system(links={"db": SERVER}), "the address of payments for db"),
        (system({"links": {"db": SERVER}}, **DATABASE), "give db only to the services that use"),
        (system(templates={"a": FileTemplate("")}), "the template a.in of payments"),
        (system(signal_command="kill -{signal} 1"), "ports and files payments uses"),
        (system({"feed": "curl localhost:8080"}), "such as {orders.port} or {job} into --feed"),
    ],
)
def test_a_system_whose_jobs_would_share_something_gets_one_job_and_a_remedy(asked, remedy):
    count, sentence = chosen(asked)
    assert (count, sentence.count("\n")) == (1, 1)
    assert remedy in sentence


def test_a_job_of_a_system_needs_memory_for_only_one_second_instance():
    services = [ServiceOptions(name=f"s{number}", command=["a"]) for number in range(8)]
    many = {"command": [], "named_services": services}
    assert [chosen(each, memory_bytes=2 * GB).jobs for each in ({}, many)] == [2, 4]
