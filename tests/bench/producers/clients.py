"""The client libraries of docs/switching.md, in the environments of tests/interop."""

import shutil
import sys
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from kbroker.compat import apache
from kbroker.compat.clients.records import CODECS
from tests.bench.load import output_of
from tests.interop.foreign import environments
from tests.interop.foreign.environments import GO_MODULE, KAFKA_PYTHON_2_0, OLD_GO_MODULE
from tests.interop.programs.libraries import confluent_command, platformatic_command
from tests.kit.jars import client_libs

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

PROGRAMS = Path(__file__).parent / "programs"
# Without crc32c, kafka-python would spend minutes on its checksums.
_OLD_PYTHON_CLIENTS = ("3.11", "aiokafka==0.8.1", *KAFKA_PYTHON_2_0, "crc32c")
# kafka-python needs the package lz4, which kbroker does not install on Python 3.15.
_KAFKA_PYTHON_CODECS = tuple(each for each in CODECS if each != "lz4" or find_spec("lz4"))


class Client(NamedTuple):
    """A library. `build` installs it, and returns its program's command."""

    name: str
    build: Callable[[], list[str | Path]]
    codecs: Sequence[str] = CODECS


def _java(version=None):
    def build(sources, folder):
        output_of("javac", "-cp", f"{client_libs()}/*", "-d", folder, *sources)

    classes = environments.built("bench-producer-java", [PROGRAMS / "Produce.java"], build)
    path = f"{classes}:{client_libs(version)}/*"
    return ["java", *apache.SHORT_RUN, "-cp", path, "Produce"]


def _python(name, *environment):
    python = environments.virtualenv(*environment) if environment else sys.executable
    return [python, PROGRAMS / "produce.py", name]


def _go(name, source, module=GO_MODULE):
    sources = [PROGRAMS / "main.go", PROGRAMS / source]
    build = partial(environments.build_go, module=module)
    folder = environments.built("bench-producer-go", sources, build, module / "go.sum")
    return [folder / "applications", name]


def _kafkajs():
    lock_file = environments.NODE_PROGRAMS / "package-lock.json"
    folder = environments.built("bench-producer-js", [], environments.install_js, lock_file)
    return ["node", folder / "kafkajs.js"]


def _node(name, other_command):
    """Put the program beside another one that has the same library."""
    if shutil.which("npm") is None:
        raise environments.EnvironmentMissing("needs Node.js and npm, which are not on the path")
    node, other = other_command()
    return [node, shutil.copy(PROGRAMS / "produce.mjs", Path(other).parent), name]


CLIENTS = (
    Client("Java client", _java),
    Client("Java client 3.9", partial(_java, "3.9.1")),
    Client("Java client 2.8", partial(_java, "2.8.2")),
    Client("confluent-kafka", partial(_python, "confluent-kafka")),
    Client("kafka-python", partial(_python, "kafka-python"), _KAFKA_PYTHON_CODECS),
    Client("aiokafka", partial(_python, "aiokafka")),
    Client(
        "confluent-kafka 1.9.2",
        partial(_python, "confluent-kafka", "3.10", "confluent-kafka==1.9.2"),
    ),
    Client("kafka-python 2.0.2", partial(_python, "kafka-python", *_OLD_PYTHON_CLIENTS)),
    Client("aiokafka 0.8.1", partial(_python, "aiokafka", *_OLD_PYTHON_CLIENTS)),
    Client("franz-go", partial(_go, "franz-go", "franz.go")),
    Client("Sarama", partial(_go, "sarama", "sarama.go")),
    Client("kafka-go", partial(_go, "kafka-go", "kafkago.go")),
    Client("kafka-go 0.4.47", partial(_go, "kafka-go", "kafkago.go", OLD_GO_MODULE)),
    Client("KafkaJS", partial(_node, "kafkajs", _kafkajs), ("none", "gzip")),
    Client(
        "@platformatic/kafka",
        partial(_node, "@platformatic/kafka", partial(platformatic_command, "billing")),
    ),
    Client(
        "@confluentinc/kafka-javascript",
        partial(_node, "@confluentinc/kafka-javascript", confluent_command),
        ("none", "gzip", "snappy", "lz4"),  # its build has zstd only where libzstd-dev is installed
    ),
)
