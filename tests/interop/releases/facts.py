"""The facts of a release, from its own classes (java/Facts.java) and message definitions."""

import json
import subprocess
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Any

from kbroker.compat import apache
from kbroker.wire.generate import definitions_of, texts_of_jars

if TYPE_CHECKING:
    from collections.abc import Mapping

JAVA = Path(__file__).parent / "java"
_FEATURE = "org.apache.kafka.server.common.Feature"  # one of the classes that 3.9 lacks


def facts_of(version: str) -> dict[str, Any]:
    """Return the output of Facts.java, plus the versions of each record under `records`.

    Raises CalledProcessError if the program fails.
    """
    with tempfile.TemporaryDirectory() as folder:
        classes = Path(folder)
        jars = f"{apache.libs(version)}/*"
        is_current = apache.has_class(apache.libs(version), _FEATURE)
        sources = JAVA / "Facts.java", JAVA / ("current" if is_current else "former") / "Moved.java"
        subprocess.run(["javac", "-cp", jars, "-d", classes, *sources], check=True)
        command = apache.java_command(
            "Facts", heap="1G", flags=apache.SHORT_RUN, classes=classes, version=version
        )
        done = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True)
    facts: dict[str, Any] = json.loads(done.stdout)
    facts["records"] = record_versions(version)
    return facts


def record_versions(version: str) -> Mapping[str, tuple[int, int]]:
    """Return the lowest and highest version of each record that a log or file can hold."""
    return {
        each.name: each.versions
        for each in definitions_of(texts_of_jars(apache.libs(version)))
        if each.versions is not None and each.kind not in ("request", "response", "header")
    }
