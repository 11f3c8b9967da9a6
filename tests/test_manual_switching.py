"""The commands of docs/switching.md do what that page says."""

# needs: make

import re
import shlex
import shutil
from functools import partial
from urllib.request import urlopen

import pytest
import trio
from confluent_kafka.admin import AdminClient

from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.drills.links.relay import open_relay
from tests.kbroker.drills.links.relays import HOST, Context, ids_in
from tests.kbroker.drills.samples import DB
from tests.kit.signals import needs_posix
from tests.manual import DOCS, pages, source
from tests.tutorial import commands, shell

pytestmark = [pytest.mark.slow, needs_posix("bash")]

# Stands for the user's tests, which know only this address.
TESTS = (
    "env KAFKA_BOOTSTRAP_SERVERS=localhost:9092 sh -ec "
    """'python "$HELLO"; kbroker topics list; kbroker configs describe --broker 1 --all'"""
)
HELLO = shlex.quote(str(DOCS / "examples" / "hello.py"))


@pytest.fixture
def ports():
    """Return a free port for each port that the page names."""
    named = ("9092", "9093", "9094", "19092", "29092", "18081")
    return dict(zip(named, free_ports(len(named)), strict=True))


@pytest.fixture
def run(ports, tmp_path):
    """Yield a function that runs a block of the page, and returns its output."""

    def run(name, then=""):
        script = (commands("docs/switching.md")[name] + then).replace("npm test", TESTS)
        script = re.sub(r"\b(\d?909\d|18081)\b", lambda port: str(ports[port[0]]), script)
        done = shell(f"export HELLO={HELLO}\n{script}", tmp_path)
        assert done.returncode == 0, done.stderr
        return done.stdout

    yield run
    for folder in tmp_path.iterdir():
        shell(f"kbroker stop --data {folder.name}", tmp_path, check=True)


def advertised(port):
    admin = AdminClient({"bootstrap.servers": f"{HOST}:{port}"})
    brokers = admin.list_topics(timeout=TIMEOUT_S).brokers
    return {each.id: (each.host, each.port) for each in brokers.values()}


@pytest.mark.parametrize("name", ["run", "variables"])
def test_tests_find_their_topic_at_the_fixed_port_and_no_rebalance_delay(run, name):
    output = run(name)

    assert "b'tea'\n" in output
    assert re.search(r"(?m)^orders +3 ", output)
    assert re.search(r"(?m)^group\.initial\.rebalance\.delay\.ms +0 ", output)


@pytest.mark.skipif(not shutil.which("make"), reason="needs make")
def test_a_makefile_calls_kafkas_scripts(tmp_path):
    (tmp_path / "Makefile").write_text(
        "SERVER = --bootstrap-server $(KAFKA_BOOTSTRAP_SERVERS) --topic orders\n"
        "test:\n"
        "\tkafka-topics.sh $(SERVER) --create --partitions 3\n"
        "\techo tea | kafka-console-producer $(SERVER)\n"
        "\tkafka-console-consumer.sh $(SERVER) --from-beginning --max-messages 1\n"
    )
    (script,) = re.findall(r"`(kbroker scripts .*?)`", pages()["docs/switching.md"])

    done = shell(f"{script}\nkbroker run -- make -s", tmp_path)

    assert done.stdout.endswith("Created topic orders.\ntea\n"), done


def test_the_cluster_has_the_given_ids_and_ports(run, ports):
    run("cluster")

    expected = [("localhost", ports[each]) for each in ("9092", "9093", "9094")]
    assert advertised(ports["9092"]) == dict(enumerate(expected))


async def test_clients_work_through_a_proxy_and_are_told_only_its_address(run, ports):
    on_call = partial(Context().interceptor.on_link, DB)
    async with open_relay((HOST, ports["29092"]), on_call, ids_in) as proxy:
        _, ports["9092"] = proxy.address

        assert "b'tea'\n" in await trio.to_thread.run_sync(run, "proxy", "npm test")
        assert await trio.to_thread.run_sync(advertised, ports["9092"]) == {
            1: ("localhost", ports["9092"])
        }


@pytest.mark.parametrize("host", ["kafka", "localhost"])
def test_a_detached_start_warns_if_it_advertises_only_the_name_of_a_service(ports, tmp_path, host):
    address = f"{host}:{ports['9092']}"
    done = shell(
        f"KAFKA_LISTENERS=PLAINTEXT://localhost:{ports['9092']} "
        f"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://{address} "
        "kbroker serve --detach --data ./data --topic orders:3; kbroker stop --data ./data",
        tmp_path,
        check=True,
    )

    assert done.stdout.startswith("ready: ")
    assert (f"told to connect to {address}" in done.stderr) == (host == "kafka"), done


def test_the_commands_that_replace_those_of_redpanda_work_in_their_order(run, ports):
    ours = re.findall(r"(?m)^\| `rpk .* \| `(.*)` \|$", pages()["docs/switching.md"])

    output = run("redpanda", "".join(f"{each} <<< tea\n" for each in ours))

    assert re.search(r"(?m)^orders +3 ", output)
    assert '"value":"tea"' in output
    assert advertised(ports["19092"]) == {0: ("localhost", ports["19092"])}
    with urlopen(f"http://{HOST}:{ports['18081']}/subjects", timeout=TIMEOUT_S) as response:
        assert response.read() == b"[]"


def test_every_exact_version_of_a_tested_client_is_pinned_by_the_tests():
    table = pages()["docs/switching.md"].partition("## Tested clients")[2]
    folders = ("tests/interop/foreign/", "tests/interop/programs/")
    pins = source(*folders, suffix=(".py", "go.mod", "package.json", "pom.xml"))
    stated, pinned = (set(re.findall(r"\d+\.\d+\.\d+", each)) for each in (table, pins))

    assert len(stated) > 10
    assert stated - pinned == set()
