"""What the first broker of a run waits for, and who imports the rest."""

import socket
import subprocess
import sys

import pytest

from kbroker.broker.apis import APIS
from kbroker.harness.control.operations import OPERATIONS
from kbroker.local.late_imports import LATE_MODULES
from kbroker.testing import imports
from kbroker.testing.warmup import ASKED

# Runs a broker as a fork of a template that has had no idle time. A thread plays its test.
FORK = """
import contextlib, os, resource, socket, sys, threading, traceback
from kbroker.compat.kit.waiting import until
from kbroker.harness.control.messages import HubAddress, encode, receive
from kbroker.testing import child, warmup
from kbroker.testing.process import Processes, surroundings
from kbroker.testing.remote import Remote

def test():
    try:
        receive(ours)
        remote = Remote(HubAddress(*receive(ours)["hub"]))
        {test}
        print(*sys.modules, file=out)
    except BaseException:
        traceback.print_exc(file=out)
    out.flush()
    os._exit(0)

def wait_until_it_listens():
    ours.sendall(encode({{}}))
    receive(ours)

def take_all_descriptors():
    resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))
    with contextlib.suppress(OSError):
        while True:
            os.dup(1)

out = open(os.dup(1), "w")
warmup.for_a_start()
ours, theirs = socket.socketpair()
request = Processes(surroundings(), is_spare={is_spare}).broker(["t"], {{}})._request
threading.Thread(target=test).start()
child.serve(theirs, request, sys.argv[1])
"""
OF_OPERATIONS = "kbroker.harness.control.operations."


def modules_after(script, *arguments):
    command = [sys.executable, "-c", f"import sys\n{script}\nprint(*sys.modules)", *arguments]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=120, check=True)
    assert "Traceback" not in done.stdout, done.stdout
    return set(done.stdout.split())


def modules_of(apis):
    return {each.__module__ for api in apis for each in (api.handle, api.refuse, api.request)}


def everything():
    return {*modules_of(APIS), *LATE_MODULES, *(e.function.__module__ for e in OPERATIONS.values())}


@pytest.mark.slow
def test_the_first_broker_has_what_producers_and_consumers_need_but_no_operation(tmp_path):
    found = modules_after(FORK.format(is_spare=False, test="wait_until_it_listens()"), tmp_path)
    assert {*modules_of(api for api in APIS if api.key in ASKED), *LATE_MODULES} <= found
    assert "kbroker.broker.handlers.create_acls" not in found
    assert [name for name in found if name.startswith(OF_OPERATIONS)] == []


@pytest.mark.slow
def test_the_first_broker_imports_only_the_operation_used_even_without_a_free_descriptor(tmp_path):
    test = "remote.call('status', {}); take_all_descriptors(); remote.call('faults.list', {})"
    found = modules_after(FORK.format(is_spare=False, test=test), tmp_path)
    assert f"{OF_OPERATIONS}faults" in found
    assert f"{OF_OPERATIONS}acls" not in found


@pytest.mark.slow
def test_a_spare_imports_everything_while_it_waits_for_its_test(tmp_path):
    test = f"until(lambda: {everything()} <= set(sys.modules)); wait_until_it_listens()"
    assert everything() <= modules_after(FORK.format(is_spare=True, test=test), tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize(
    "script",
    [
        "from kbroker.testing import warmup; warmup.for_a_start(); list(warmup.for_clients())",
        "from kbroker.testing.thread import BrokerThread; BrokerThread([], {})",
    ],
    ids=["idle template", "in process"],
)
def test_an_idle_template_and_a_broker_in_the_tests_process_import_everything(script):
    assert everything() <= modules_after(script)


@pytest.mark.parametrize("interruption", ["message", "end"])
def test_a_spare_stops_importing_when_its_test_takes_or_discards_it(monkeypatch, interruption):
    ours, theirs = socket.socketpair()
    taken = []

    def steps():
        for step in range(5):
            taken.append(step)
            if step == 2:
                ours.send(b"x") if interruption == "message" else ours.shutdown(socket.SHUT_WR)
            yield

    monkeypatch.setattr(imports, "import_rest", steps)
    with ours, theirs:
        imports.import_until_asked(theirs)
        assert taken == [0, 1, 2]
        assert theirs.recv(1) == (b"x" if interruption == "message" else b"")
