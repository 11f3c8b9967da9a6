"""A sandbox without brokers."""

from kbroker.drills.catalogue import CALM
from kbroker.drills.sandbox import Sandbox
from kbroker.harness.control.checking import Checking
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.triggers.drilling import Drilling


def empty_sandbox():
    hub = Hub()
    hub.checking = Checking(hub)
    environment = {"KAFKA_BOOTSTRAP_SERVERS": "127.0.0.1:1"}
    return Sandbox(hub=hub, drilling=Drilling(hub, CALM), environment=environment, began_s=0.0)
