"""Runs instances of the Kafka Streams application in java/Counting.java."""

import os
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING

from kbroker.compat import apache
from kbroker.compat.clients.conftest import create_topic
from tests.kit.jars import streams_libs

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

GROUP = "counting"
PARTITIONS = 3
SHUT_DOWN = 3  # the exit status of an instance after a fatal error
SOURCE = Path(__file__).parent / "java" / "Counting.java"


class Application:
    """Compiles the application and creates its input and output topics."""

    def __init__(
        self,
        bootstrap: str,
        folder: Path,
        settings: Mapping[str, object],
        *,
        has_input: bool = True,
        create: Callable[[str, str, int], object] = create_topic,
    ) -> None:
        self._bootstrap, self._folder, self._settings = bootstrap, folder, settings
        self._class_path = f"{streams_libs()}/*{os.pathsep}{folder}"
        self._instances: list[subprocess.Popen[bytes]] = []
        javac = ["javac", *(f"-J{flag}" for flag in apache.SHORT_RUN), "-nowarn"]
        subprocess.run([*javac, "-cp", self._class_path, "-d", folder, SOURCE], check=True)
        for topic, partitions in (("in", PARTITIONS), ("copied", PARTITIONS), ("counted", 1)):
            if has_input or topic != "in":
                create(bootstrap, topic, partitions)

    def start(self, name: str, *settings: str) -> subprocess.Popen[bytes]:
        """Start an instance with the state directory of this name, and more KEY=VALUE settings."""
        java = ["java", "-Xmx256M", *apache.SHORT_RUN, "-cp", self._class_path, "Counting"]
        common = [f"{key}={value}" for key, value in self._settings.items()]
        words = [self._bootstrap, str(self._folder / name), *common, *settings]
        self._instances.append(subprocess.Popen([*java, *words]))
        return self._instances[-1]

    def close(self) -> None:
        for instance in self._instances:
            instance.kill()
            instance.wait()
