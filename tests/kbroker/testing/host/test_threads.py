"""The host runs each request in a thread of its own, so requests overlap in every way."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S, comes_to
from kbroker.system.processes import SIGKILL, send_signal
from kbroker.testing import launcher
from tests.kbroker.testing.host.caller import Caller
from tests.kbroker.testing.inner import wait_until_ended
from tests.kit.processes import processes

AT_ONCE = 8


@pytest.fixture
def host(tmp_path):
    with Caller.start(env=os.environ | {"TMPDIR": str(tmp_path)}) as caller:
        yield caller
    comes_to(lambda: list(tmp_path.glob("kbroker-tmp-*")), [])


def start_at_once(host):
    for _ in range(AT_ONCE):
        host.send("start")
    responses = [host.receive() for _ in range(AT_ONCE)]
    assert [each["error"] for each in responses if "error" in each] == []
    return [each["result"]["broker"] for each in responses]


@pytest.mark.slow
def test_parallel_starts_after_the_template_was_killed_share_one_new_template(host):
    (template,) = [each.pid for each in processes() if each.parent == host.process.pid]
    send_signal(template, SIGKILL)
    wait_until_ended([template])

    for broker in start_at_once(host):
        assert host.call(broker, "status")["nodes"]


def test_two_threads_that_find_the_template_killed_do_not_end_its_successor(monkeypatch):
    lock, has_met, tries = launcher._LOCK, threading.Event(), []

    class WatchedLock:
        def __enter__(self):
            if not lock.acquire(blocking=False):
                has_met.set()
                lock.acquire()

        def __exit__(self, *_):
            lock.release()

    class Template:
        def __init__(self, **options):
            pass

        def launch(self):
            if self is killed:
                tries.append(self)
                if len(tries) > 1:
                    has_met.set()
                assert has_met.wait(TIMEOUT_S), "the other thread is neither here nor at the lock"
                raise BrokenPipeError
            return self

        def end(self):
            ended.append(self)

    killed, ended = Template(), []
    monkeypatch.setattr(launcher, "_LOCK", WatchedLock())
    monkeypatch.setattr(launcher, "_Template", Template)
    monkeypatch.setattr(launcher, "_templates", [killed])
    with ThreadPoolExecutor() as threads:
        one, other = threads.map(lambda _: launcher.launch(), range(2))

    assert one is other
    assert tries == ended == [killed]


@pytest.mark.slow
def test_reports_calls_and_a_second_stop_during_a_stop_get_ordinary_responses(host):
    stops = set()
    brokers = start_at_once(host)
    for broker in brokers:
        host.send("report", broker=broker)
        host.send("call", broker=broker, operation="status")
        stops |= {host.send("stop", broker=broker), host.send("stop", broker=broker)}
        host.send("report", broker=broker)

    responses = [host.receive() for _ in range(5 * AT_ONCE)]

    errors = [each["error"] for each in responses if "error" in each]
    assert [
        each for each in errors if each["kind"] not in ("InvalidArgument", "ControlError")
    ] == []
    assert sum(each["id"] in stops and "result" in each for each in responses) == AT_ONCE
