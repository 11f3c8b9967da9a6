"""How fast the Java library starts brokers, beside Spring's embedded Kafka in the same JVM.

python -m compat.bench.java_starts [--program PATH]    # prints JSON
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from compat.brokers import REPOSITORY

PROJECT = Path(__file__).parent / "java" / "starts"
LIBRARY = REPOSITORY / "packaging" / "java" / "src" / "main" / "java"
TIMEOUT_S = 900


def measure(program: Path, brokers: int = 200, spring_brokers: int = 10) -> dict[str, float]:
    """Return the medians in milliseconds, and the host's memory and descriptors."""
    with tempfile.TemporaryDirectory() as work:
        jars = Path(work, "jars")
        _run(
            "mvn",
            "-B",
            "-q",
            "-f",
            PROJECT,
            "dependency:build-classpath",
            f"-Dmdep.outputFile={jars}",
        )
        path = os.pathsep.join([work, jars.read_text()])
        _run(
            "javac",
            "-proc:none",
            "-cp",
            path,
            "-sourcepath",
            LIBRARY,
            "-d",
            work,
            PROJECT / "Starts.java",
        )
        options = ("-cp", path, f"-Dkbroker.program={program}", f"-Djava.io.tmpdir={work}")
        output = _run("java", *options, "Starts", brokers, spring_brokers)
    figures: dict[str, float] = json.loads(output.splitlines()[-1])
    return figures


def _run(*command: object) -> str:
    words = [str(each) for each in command]
    done = subprocess.run(words, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{words[0]} failed:\n{done.stdout[-4000:]}{done.stderr[-4000:]}")
    return done.stdout


def main() -> None:
    parser = argparse.ArgumentParser(description="Time the starts of brokers from Java.")
    parser.add_argument("--program", type=Path, default=Path(sys.executable).with_name("kbroker"))
    parser.add_argument("--brokers", type=int, default=200)
    parser.add_argument("--spring-brokers", type=int, default=10)
    print(json.dumps(measure(**vars(parser.parse_args())), indent=2))


if __name__ == "__main__":
    main()
