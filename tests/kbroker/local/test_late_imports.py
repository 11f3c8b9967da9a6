"""Modules that are imported after startup, even if no file descriptor is free."""

import subprocess
import sys
from annotationlib import Format
from inspect import signature

import pytest

from kbroker.broker.apis import APIS
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.local.late_imports import LATE_MODULES
from tests.kit.signals import needs_posix

# Runs `serve`, and a client thread that takes all free descriptors before each request.
EXHAUSTED = """
import contextlib, os, resource, socket, struct, sys, threading
from kbroker.cli import main
from kbroker.cli import serve

def ask(client, key, body=b""):
    client.sendall(struct.pack(">ihhih", 10 + len(body), key, 0, 1, -1) + body)
    (size,) = struct.unpack(">i", client.recv(4, socket.MSG_WAITALL))
    return client.recv(size, socket.MSG_WAITALL)

def talk(address):
    taken = []
    try:
        client = socket.create_connection(address)
        ask(client, 18)
        for key, name, body in ((16, "list_groups", b""), (17, "sasl_handshake", bytes(2))):
            with contextlib.suppress(OSError):
                while True:
                    taken.append(os.dup(1))
            sys.path_importer_cache.clear()  # directories must be listed again
            was_loaded = f"kbroker.broker.handlers.{name}" in sys.modules
            print(name, was_loaded, ask(client, key, body)[5], flush=True)
    finally:
        for each in taken:
            os.close(each)
        os.kill(os.getpid(), 15)

resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))
serve._say_ready = lambda addresses, _: threading.Thread(target=talk, args=addresses).start()
finders = list(sys.meta_path)
print(main(["serve", "--listen", "127.0.0.1:0"]), sys.meta_path == finders)
"""

# Runs `serve`, and prints the modules that it has imported when it is ready.
UNTIL_READY = """
import signal, sys
before = set(sys.modules)
from kbroker.cli import main
from kbroker.cli import serve

def report(*_):
    print(*set(sys.modules) - before, flush=True)
    signal.raise_signal(signal.SIGTERM)

serve._say_ready = report
main(["serve", "--listen", "127.0.0.1:0", "--topic", "t:1", *sys.argv[1:]])
"""
NOT_FOR_A_START = {
    *("cramjam", "cryptography", "importlib.metadata", "json"),
    *(
        "kbroker.security.authentication",
        "kbroker.security.authorization",
        "kbroker.client",
        "kbroker.services",
    ),
    *("kbroker.broker.coordinators.group", "kbroker.broker.coordinators.runtime.driver"),
    "kbroker.broker.handlers.produce",
    "kbroker.wire.freeing",
    "kbroker.storage.segment.index_rebuild",
    *LATE_MODULES,
}

# Warms up as the template does, and prints the modules that a broker imports after that.
AFTER_WARMUP = """
import sys, trio
from kbroker.testing import child, warmup

async def start():
    async with child.serving(child.settings_of(["t"], {}, None), None):
        print([name for name in set(sys.modules) - before if name.startswith("kbroker")])

warmup.for_a_start()
before = set(sys.modules)
trio.run(start)
"""

# Prints whether an object made after the command is left to the collections of Python's exit.
AT_EXIT = """
import atexit, gc, runpy, sys, kbroker.cli
atexit.register(lambda: print(any(each is late for each in gc.get_objects())))
sys.argv[1:] = ["stop", "-h"]
try:
    {call}
finally:
    late = []
"""


def output_of(script, *arguments):
    command = [sys.executable, "-c", script, *arguments]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT_S).stdout


@pytest.mark.slow
@needs_posix("setrlimit")
def test_a_handler_is_imported_at_its_first_request_without_a_free_descriptor():
    illegal_sasl_state = 34
    assert output_of(EXHAUSTED).splitlines() == [
        "list_groups False 0",
        f"sasl_handshake False {illegal_sasl_state}",
        "0 True",
    ]


@pytest.mark.slow
def test_the_fixture_warmup_imports_all_handlers_and_messages():
    script = "import sys, kbroker.testing.warmup as w; w.for_a_start(); print(*sys.modules)"
    needed = {each.__module__ for api in APIS for each in (api.handle, api.refuse, api.request)}
    assert {*needed, *LATE_MODULES} <= set(output_of(script).split())


def test_the_rules_for_classic_members_are_imported_with_the_consumer_rules():
    package = "kbroker.broker.coordinators.group"
    script = f"import sys, {package}.types as t; t.CONSUMER.rules_class; print(*sys.modules)"
    assert f"{package}.consumer.classic_members" in output_of(script).split()


@pytest.mark.slow
def test_the_levels_of_recoverys_loggers_can_be_set_before_it_is_imported():
    script = (
        "import logging, kbroker.storage.loader.log_loader; print(*logging.root.manager.loggerDict)"
    )
    assert {"kbroker.storage.aside", "kbroker.storage.recovery"} <= set(output_of(script).split())


@pytest.mark.slow
def test_startup_does_not_import_optional_modules():
    imported = set(output_of(UNTIL_READY).split())
    assert "kbroker.broker.node.broker" in imported
    assert imported & NOT_FOR_A_START == set()


@pytest.mark.slow
def test_a_start_after_a_clean_stop_does_not_import_recovery(tmp_path):
    output_of(UNTIL_READY, "--data", tmp_path)
    imported = set(output_of(UNTIL_READY, "--data", tmp_path).split())
    assert "kbroker.storage.loader.log_loader" in imported
    assert (
        imported & {"kbroker.storage.loader.recovery", "kbroker.storage.disk.quarantine"} == set()
    )


@pytest.mark.slow
def test_a_broker_starts_without_further_imports_after_the_fixture_warmup():
    assert output_of(AFTER_WARMUP) == "[]\n"


def test_garbage_collection_is_enabled_again_after_a_command_is_imported():
    script = "import gc, kbroker.cli; kbroker.cli.main(['stop', '-h']); print(gc.isenabled())"
    assert output_of(script).endswith("True\n")


@pytest.mark.parametrize(
    ("call", "is_collected"),
    [
        ("kbroker.cli.main()", False),
        ("runpy.run_module('kbroker', run_name='__main__')", False),
        ("kbroker.cli.main(['stop', '-h'])", True),
    ],
)
def test_a_command_exits_without_a_collection_unless_a_program_has_called_it(call, is_collected):
    assert output_of(AT_EXIT.format(call=call)).endswith(f"{is_collected}\n")


def test_no_api_is_registered_with_the_handler_of_another_api():
    requests = {api.request.__name__ for api in APIS}
    for api in APIS:
        for function, count in ((api.handle, 2), (api.refuse, 4)):
            declared = signature(function, annotation_format=Format.STRING)
            parameters = list(declared.parameters.values())
            declared.bind(*range(count))
            assert parameters[0].annotation not in requests - {api.request.__name__}, api.name
