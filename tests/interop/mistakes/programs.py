"""Builds the applications, once for each state of their sources, and gives their commands."""

import os
import sys
from pathlib import Path

from kbroker.compat import apache
from tests.interop.chaos.programs import JVM
from tests.interop.foreign import environments
from tests.kit.jars import client_libs

HERE = Path(__file__).parent


def application(mistake, *, is_twin):
    """Return the command that starts an application, in any folder."""
    return [*_program(mistake), *(["--twin"] if is_twin else [])]


def _program(mistake):
    name = mistake.id.replace("-", "_")
    match mistake.family:
        case "java":
            classes = _built("java", apache.compile_java)
            path = f"{client_libs()}/*{os.pathsep}{classes}"
            return [*JVM, "-cp", path, name.title().replace("_", "")]
        case "franz-go" | "sarama" | "kafka-go":
            folder = _built("go", environments.build_go, environments.GO_MODULE / "go.sum")
            return [str(folder / "applications"), mistake.id]
        case "kafkajs":
            folder = _built(
                "js", environments.install_js, environments.NODE_PROGRAMS / "package-lock.json"
            )
            return ["node", str(folder / f"{name}.js")]
        case _:
            return [sys.executable, str(HERE / "python" / f"{name}.py")]


def _built(language, build, *lock_files):
    sources = sorted((HERE / language).glob(f"*.{language}"))
    return environments.built(f"mistakes-{language}", sources, build, *lock_files)
