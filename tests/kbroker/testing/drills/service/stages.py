"""A stage without brokers."""

from kbroker.harness.control.checking import Checking
from kbroker.harness.control.drills.catalogue import CALM
from kbroker.harness.control.drills.drilling import Drilling
from kbroker.harness.control.hub import Hub
from kbroker.testing.drills.stage import Stage


def empty_stage():
    hub = Hub()
    hub.checking = Checking(hub)
    environment = {"KAFKA_BOOTSTRAP_SERVERS": "127.0.0.1:1"}
    return Stage(hub=hub, drilling=Drilling(hub, CALM), environment=environment, began_s=0.0)
