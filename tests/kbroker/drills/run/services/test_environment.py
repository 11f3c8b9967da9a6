from dataclasses import replace

import pytest

from kbroker.drills.options.templates import FileTemplate
from kbroker.drills.run.services.environment import ServiceEnvironment, shared_by
from kbroker.local.environment import BOOTSTRAP_VARIABLE
from tests.kbroker.drills.samples import options, service, system_options

LINKED = options(links={"my_db": ("localhost", 5432)}, env={"URL": "pg://{my_db}/{instance}"})


def around(asked=LINKED):
    relays = dict.fromkeys(asked.links, ("127.0.0.1", 7000))
    return ServiceEnvironment(
        asked, {BOOTSTRAP_VARIABLE: "b:9092", "URL": "old"}, relays, {1: 81, 2: 82}
    )


def test_an_instance_gets_its_own_port_and_the_address_of_the_relay():
    command, environment, *_ = around(replace(LINKED, command=["run", "-p{port}"])).launch(2)
    assert command == ["run", "-p82"]
    assert environment == {
        BOOTSTRAP_VARIABLE: "b:9092",
        "KBROKER_DRILL_INSTANCE": "2",
        "KBROKER_DRILL_JOB": "1",
        "KBROKER_DRILL_PORT": "82",
        "KBROKER_LINK_MY_DB": "127.0.0.1:7000",
        "URL": "pg://127.0.0.1:7000/2",
    }


def test_the_variables_of_the_users_scripts_do_not_lead_to_the_relay():
    assert "7000" not in str(around().for_scripts(1))


def test_a_link_has_placeholders_for_its_host_and_its_port():
    words = ["{my_db.host}", "{my_db.port}", "{bootstrap}"]
    assert around(replace(LINKED, command=words)).launch(1).command == [
        "127.0.0.1",
        "7000",
        "b:9092",
    ]
    assert around().fill(" ".join(words), 1) == "localhost 5432 b:9092"


@pytest.mark.parametrize("text", ["${port}", '{"port": 1}', "{other}", "{print $1}", "{}"])
def test_the_braces_of_shells_and_json_stay(text):
    assert around().fill(text, 1) == text


def test_a_command_line_without_the_new_options_keeps_its_braces():
    assert around(options()).fill("{port}", 1) == "{port}"


def test_a_template_gets_the_relay_and_the_first_broker():
    template = FileTemplate('{"db": {my_db.port}} {bootstrap.host}:{bootstrap.port}')
    asked = options(links=LINKED.links, templates={"a.json": template})
    assert around(asked).launch(1).files == [("a.json", FileTemplate('{"db": 7000} b:9092'))]


def test_the_job_is_filled_in_wherever_placeholders_work():
    asked = replace(
        options(),
        command=["a{job}"],
        env={"B": "b{job}"},
        templates={"c{job}": FileTemplate("d{job}")},
        signal_command="kill {signal} e{job}-{instance} ${job}",
    )
    third = ServiceEnvironment(asked, {BOOTSTRAP_VARIABLE: "b:9092"}, {}, {1: 81}, 3)
    command, environment, files, _ = third.launch(1)
    assert (command, environment["B"], files) == (["a3"], "b3", [("c3", FileTemplate("d3"))])
    assert (third.fill("f{job}", 1), third.for_scripts(1)["KBROKER_DRILL_JOB"]) == ("f3", "3")
    assert third.signal_command == "kill {signal} e3-{instance} ${job}"


def test_a_link_with_the_name_job_keeps_its_placeholder():
    assert around(options(links={"job": ("localhost", 1)})).fill("{job}", 1) == "localhost:1"


def in_system(own):
    asked = system_options([own, service("stock"), service("bank")], directory="/{service}")
    return ServiceEnvironment(
        asked,
        {BOOTSTRAP_VARIABLE: "b:1"},
        dict.fromkeys(own.links, ("127.0.0.1", 7000)),
        {1: 81, 2: 82},
        service=asked.services[0],
        others={"shop": 81, "stock": 91, "bank": 92},
        outside={BOOTSTRAP_VARIABLE: "b:2"},
    )


def test_a_service_uses_its_listener_and_links_but_its_scripts_do_not():
    text = "{service} {bootstrap} {stock.port} {bank.port}"
    shop = in_system(service("shop", command=[text], links={"stock": "stock"}))
    assert (shop.launch(1).command, shop.launch(1).directory) == (["shop b:1 7000 92"], "/shop")
    assert shop.fill(text, 1) == "cd /shop || exit\nshop b:2 91 92"
    assert shop.for_scripts(1)[BOOTSTRAP_VARIABLE] == "b:2"


def test_the_neighbours_of_a_service_are_the_others_whose_addresses_it_gets():
    assert in_system(service("shop", links={"api": "stock"})).neighbours == {"stock"}
    assert in_system(service("shop", env={"A": "{bank.port} {shop.port}"})).neighbours == {"bank"}


def test_the_shared_scripts_know_only_the_links_whose_names_have_one_meaning():
    first = service("a", links={"db": ("h", 1), "cache": ("h", 3)})
    second = service("b", links={"db": ("h", 2)})
    assert shared_by(system_options([first, second])).links == {"cache": ("h", 3)}
