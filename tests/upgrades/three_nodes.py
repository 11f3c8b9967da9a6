"""Runs `kbroker cluster start` on a directory, and lets each of its nodes lead in turn."""

import signal
import subprocess
from contextlib import contextmanager
from pathlib import Path

from kbroker.client.admin import cluster_state
from kbroker.client.cluster import connect
from kbroker.compat.kit import request_for
from tests.kit.signals import send
from tests.kit.trio_waiting import until_async

from .more_state import HOST, asking

NODES = (1, 2, 3)


@contextmanager
def running(program, folder, settings, topics=()):
    """Yield the nodes' ports. `program` is the command that runs kbroker, as a list."""
    words = ["cluster", "start", f"--nodes={len(NODES)}", "--port=0", f"--data={folder}"]
    words += [f"--topic={each}" for each in topics]
    words += [f"--set={key}={value}" for key, value in settings.items()]
    with subprocess.Popen([*program, *words], stdout=subprocess.PIPE, text=True) as launcher:
        try:
            addresses = launcher.stdout.readline().split()[-1].split(",")
            yield [int(each.rpartition(":")[2]) for each in addresses]
        finally:
            send(launcher, signal.SIGTERM)


def pids(folder):
    return [int(Path(folder, f"node{node}", "pid").read_text("ascii")) for node in NODES]


async def lead_by(node, port, partitions):
    """Make a node, which listens on `port`, the leader of these partitions."""
    replicas = sorted(NODES, key=lambda each: each != node)
    async with asking(port) as ask:
        for topic, index in partitions:
            await ask(request_for.reassign(topic, {index: replicas}))

    async def leads_all():
        # The election fails until the node is in the ISR.
        await cluster_state.elect_leaders(client, cluster_state.ElectionType.PREFERRED, partitions)
        await client.refresh({topic for topic, _ in partitions})
        return all(client.topics[t].partitions[index].leader == node for t, index in partitions)

    async with connect([(HOST, port)]) as client:
        await until_async(leads_all)
