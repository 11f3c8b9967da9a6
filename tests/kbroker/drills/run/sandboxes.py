"""A sandbox without brokers."""

from kbroker.drills.monitor import Monitor
from kbroker.drills.sandbox import Sandbox
from kbroker.harness.control.checking import Checking
from kbroker.harness.control.hub import Hub


def empty_sandbox():
    hub = Hub()
    hub.checking = Checking(hub)
    environment = {"KAFKA_BOOTSTRAP_SERVERS": "127.0.0.1:1"}
    return Sandbox(hub=hub, monitor=Monitor(hub), environment=environment, began_s=0.0)
