"""Write and read a record through `localhost` with KafkaJS and librdkafka.

Arguments: the command of KafkaJS's program as JSON, then the ways to start kbroker, each as JSON.
"""

import json
import socket
import sys
from contextlib import ExitStack, closing
from urllib.parse import urlsplit

from tests.interop.checks.families.libraries import Library, Program, build
from tests.kbroker.services.web.serving import SMALL, fetch, started


def round_trip(name, program, port):
    with closing(Library(name, program, f"localhost:{port}")) as library:
        library.producer().write(name, topic=name)
        (record,) = library.consumer(topic=name, group=name).take()
        assert record.value == name


def main(stack):
    first = socket.getaddrinfo("localhost", 0)[0][4][0]
    print(first)
    commands = {"kafkajs": json.loads(sys.argv[1]), "librdkafka": build("librdkafka")}
    programs = {name: stack.enter_context(Program(each)) for name, each in commands.items()}
    options = [SMALL, "--set=group.initial.rebalance.delay.ms=0", "--registry=0"]
    options += (f"--topic={name}" for name in programs)
    for words in map(json.loads, sys.argv[2:]):
        with started(*words, *options) as variables:
            for name, program in programs.items():
                round_trip(name, program, variables["KAFKA_BOOTSTRAP_SERVERS"].rpartition(":")[2])
            port = urlsplit(variables["SCHEMA_REGISTRY_URL"]).port
            host = f"[{first}]" if ":" in first else first
            assert fetch(f"http://{host}:{port}", "/subjects", Host=f"localhost:{port}")[0] == 200


if __name__ == "__main__":
    with ExitStack() as programs:
        main(programs)
