"""Builds the programs in Go, JavaScript and Python, and gives for each the keys of its options.

Each turns the topic `orders` into `invoices`. A name that ends in `-fixed` starts the same program
with `--fixed`, and the head of its source says what that changes.
"""

import os
import shutil
import subprocess
import sys
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from tests.interop.foreign import environments

HERE = Path(__file__).parent
AT_LEAST_ONCE = {"ordered": True}
EXACTLY_ONCE = {"ordered": True, "expect": "exactly-once"}


def go_command(name):
    def build(_, folder):
        environments.go_program(name, folder, HERE / "go")

    sources = [HERE / "go" / name / "main.go"]
    return [environments.built(f"programs-{name}", sources, build, HERE / "go/go.sum") / name]


def python_command(name, requirement):
    python = environments.virtualenv("{}.{}".format(*sys.version_info), requirement)
    return [python, HERE / f"python/with_{name}.py"]


def confluent_command():
    """Compile the addon and its own librdkafka once for each Node.js, which takes minutes."""

    def build(sources, folder):
        _install_packages(sources, folder)
        # By default, the package downloads a binary, or else the sources of OpenSSL and others.
        variables = {"CKJS_LINKING": "dynamic", "npm_config_build_from_source": "true"}
        variables["npm_config_nodedir"] = _node_prints("path.resolve(process.execPath, '../..')")
        subprocess.run(["npm", "rebuild"], cwd=folder, env=os.environ | variables, check=True)

    major = _node_prints("process.versions.node").partition(".")[0]
    return ["node", _js_program(f"confluent-{major}", "confluent/billing.js", build)]


def platformatic_command(name):
    return ["node", _js_program("platformatic", f"platformatic/{name}.mjs", _install_packages)]


@contextmanager
def _program(command, arguments, *flags, folder):
    yield {"command": [*command(), *flags], **arguments}


def _js_program(name, path, build):
    """Copy a program beside its packages, which are not installed again when it changes."""
    source = HERE / "js" / path
    manifests = sorted(source.parent.glob("package*.json"))
    return shutil.copy(source, environments.built(f"programs-{name}", manifests, build))


def _install_packages(manifests, folder):
    for each in manifests:
        shutil.copy(each, folder)
    subprocess.run(
        ["npm", "ci", "--silent", "--ignore-scripts", "--no-audit"], cwd=folder, check=True
    )


def _node_prints(expression):
    return subprocess.check_output(["node", "--print", expression], text=True).strip()


_sarama = partial(_program, partial(go_command, "sarama"), EXACTLY_ONCE)
_kafka_go = partial(_program, partial(go_command, "kafkago"), AT_LEAST_ONCE)
_watermill = partial(_program, partial(go_command, "watermill"), AT_LEAST_ONCE)
_confluent = partial(_program, confluent_command, EXACTLY_ONCE)
_platformatic = partial(_program, partial(platformatic_command, "billing"), AT_LEAST_ONCE)
_platformatic_transactions = partial(
    _program, partial(platformatic_command, "transactions"), EXACTLY_ONCE
)
_aiokafka = partial(_program, partial(python_command, "aiokafka", "aiokafka==0.15.0"), EXACTLY_ONCE)
_quix = partial(
    _program, partial(python_command, "quix_streams", "quixstreams==3.28.2"), EXACTLY_ONCE
)
# The last release with the known bug that this program shows.
_faststream = partial(
    _program, partial(python_command, "faststream", "faststream[kafka]==0.7.8"), AT_LEAST_ONCE
)

PROGRAMS = {
    "sarama": _sarama,
    "sarama-fixed": partial(_sarama, "--fixed"),
    "kafka-go": _kafka_go,
    "kafka-go-fixed": partial(_kafka_go, "--fixed"),
    "watermill": _watermill,
    "confluent-javascript": _confluent,
    "confluent-javascript-fixed": partial(_confluent, "--fixed"),
    "platformatic": _platformatic,
    "platformatic-fixed": partial(_platformatic, "--fixed"),
    "platformatic-transactions": _platformatic_transactions,
    "platformatic-transactions-fixed": partial(_platformatic_transactions, "--fixed"),
    "aiokafka": _aiokafka,
    "aiokafka-fixed": partial(_aiokafka, "--fixed"),
    "quix-streams": _quix,
    "quix-streams-fixed": partial(_quix, "--fixed"),
    "faststream": _faststream,
    "faststream-fixed": partial(_faststream, "--fixed"),
}
