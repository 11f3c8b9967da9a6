"""How fast the libraries for Java, Go and Node start brokers, beside Spring's embedded Kafka.

python -m tests.bench.libraries [--program PATH]    # prints JSON
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import median

from kbroker.compat.brokers import REPOSITORY

PROJECT = Path(__file__).parent / "java" / "starts"
LIBRARY = REPOSITORY / "packaging" / "java" / "src" / "main" / "java"
TIMEOUT_S = 900
TEST_MS = 100  # as in Starts.java


def of_java(program: Path, brokers: int, spring_brokers: int) -> dict[str, float]:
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


def of_go(program: Path, brokers: int) -> dict[str, float]:
    with tempfile.TemporaryDirectory() as work:
        folder = REPOSITORY / "packaging" / "go"
        _run("go", "build", "-C", folder, "-o", f"{work}/bench", "./internal/bench")
        return _of_series(program, brokers, f"{work}/bench")


def of_node(program: Path, brokers: int) -> dict[str, float]:
    return _of_series(program, brokers, "node", REPOSITORY / "packaging/node/scripts/bench.js")


def _of_series(program: Path, brokers: int, *command: object) -> dict[str, float]:
    command = ("env", f"KBROKER_PROGRAM={program}", *command)
    times, with_tests = (json.loads(_run(*command, *each)) for each in ((brokers,), (30, TEST_MS)))
    return {
        "first_ms": times["first_ms"],
        "further_ms": median(times["further_ms"]),
        "after_a_test_ms": median(with_tests["further_ms"]),
        "close_ms": median(times["close_ms"]),
    }


def _run(*command: object) -> str:
    words = [str(each) for each in command]
    done = subprocess.run(words, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{words[0]} failed:\n{done.stdout[-4000:]}{done.stderr[-4000:]}")
    return done.stdout


def main() -> None:
    parser = argparse.ArgumentParser(description="Time the starts of brokers from each library.")
    parser.add_argument("--program", type=Path, default=Path(sys.executable).with_name("kbroker"))
    parser.add_argument("--brokers", type=int, default=200)
    parser.add_argument("--spring-brokers", type=int, default=10)
    arguments = parser.parse_args()
    program, brokers = arguments.program.absolute(), arguments.brokers
    figures = {
        "java": of_java(program, brokers, arguments.spring_brokers),
        "go": of_go(program, brokers),
        "node": of_node(program, brokers),
    }
    print(json.dumps(figures, indent=2))


if __name__ == "__main__":
    main()
