"""kbroker runs without /proc or ctypes, under QEMU, and with little address space."""

import os
import subprocess
import sys

import pytest
from confluent_kafka import Producer

from kbroker.compat.kit.waiting import TIMEOUT_S

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="these are variants of Linux")

NODE = """
import io, os, sys
from kbroker.system import children, processes
{machine}
if child := children.start_bound([], os.environ, os.dup(2)):
    sys.exit(child.wait())
children.show_command(["kbroker", "serve"])
processes.trim_heap()
"""
MACHINES = {
    "no /proc": "children.posix.open = lambda path, mode: open('/none' + path, mode)",
    "QEMU": "children.posix.open = lambda *_: io.BytesIO(b'9 (python)' + b' 0' * 42)",
    "a variable without a name": "os.environ = {'': 'value'}",
    "no ctypes": "sys.modules['ctypes'] = None",
}


@pytest.mark.parametrize("machine", MACHINES)
def test_a_node_starts_where_its_title_cannot_be_set(machine):
    command = [sys.executable, "-c", NODE.format(machine=MACHINES[machine])]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.slow
@pytest.mark.parametrize(("index_bytes", "warnings"), [(10 << 20, 1), (1 << 18, 0)])
def test_with_little_address_space_all_partitions_work_and_the_stop_is_clean(
    tmp_path, index_bytes, warnings
):
    command = ["sh", "-c", 'ulimit -v 262144; exec "$@"', "sh", sys.executable, "-m", "kbroker"]
    command += ["serve", "--port=0", "--topic=t:20", f"--data={tmp_path}"]
    variables = os.environ | {"KAFKA_LOG_INDEX_SIZE_MAX_BYTES": str(index_bytes)}
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, env=variables, text=True, **pipes) as broker:
        try:
            errors = produce_three_batches_each(broker.stdout.readline().split()[1], 20)
        finally:
            broker.terminate()
        log = broker.communicate(timeout=TIMEOUT_S)[1]

    assert (errors, broker.returncode) == ([None] * 60, 0), log
    assert log.count("ulimit -v 262144") == log.count("log.index.size.max.bytes") == warnings
    assert (tmp_path / ".kafka_cleanshutdown").exists()
    (index,) = {each.read_bytes() for each in tmp_path.glob("t-*/*.index")}  # mapped or not
    assert len(index) == 2 * 8


def produce_three_batches_each(bootstrap, partitions):
    errors = []
    producer = Producer({"bootstrap.servers": bootstrap, "batch.num.messages": 1, "retries": 0})
    for partition in [*range(partitions)] * 3:
        producer.produce(
            "t", bytes(5000), partition=partition, on_delivery=lambda error, _: errors.append(error)
        )
    producer.flush(TIMEOUT_S)
    return errors
