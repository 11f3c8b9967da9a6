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
import time
from pathlib import Path
from statistics import median
from typing import Any

from kbroker.compat.brokers import REPOSITORY

PROJECT = Path(__file__).parent / "java" / "starts"
LIBRARY = REPOSITORY / "packaging" / "java" / "src" / "main" / "java"
NODE_SCRIPT = REPOSITORY / "packaging" / "node" / "scripts" / "bench.js"
TIMEOUT_S = 900
TEST_MS = 100  # as in Starts.java
HOST_EXIT_S = 0.2  # a host cleans up after its run has ended, which would slow the next run

Command = tuple[object, ...]
Figures = dict[str, float]


def build_java(program: Path, work: str) -> Command:
    """Compile Starts.java and the library into `work`, and return the command that runs it."""
    jars = Path(work, "jars")
    _run(
        "mvn", "-B", "-q", "-f", PROJECT, "dependency:build-classpath", f"-Dmdep.outputFile={jars}"
    )
    path = os.pathsep.join([work, jars.read_text()])
    source = PROJECT / "Starts.java"
    options = "-proc:none", "-XDstringConcat=inline"  # as in the library's pom.xml
    _run("javac", *options, "-cp", path, "-sourcepath", LIBRARY, "-d", work, source)
    return "java", "-cp", path, f"-Dkbroker.program={program}", f"-Djava.io.tmpdir={work}", "Starts"


def build_go(program: Path, work: str) -> Command:
    folder = REPOSITORY / "packaging" / "go"
    _run("go", "build", "-C", folder, "-o", f"{work}/bench", "./internal/bench")
    return "env", f"KBROKER_PROGRAM={program}", f"{work}/bench"


def first_brokers(program: Path, commands: dict[str, Command], runs: int) -> dict[str, Figures]:
    """Time `run -- true` and the first broker of each command in turns. Return the medians."""
    times: dict[str, list[float]] = {name: [] for name in ("run_true", *commands)}
    for _ in range(runs):
        began = time.perf_counter()
        _run(program, "run", "--", "true")
        times["run_true"].append(1000 * (time.perf_counter() - began))
        for name, command in commands.items():
            times[name].append(_figures(*command)["first_ms"])
            time.sleep(HOST_EXIT_S)
    run_ms = median(times.pop("run_true"))
    return {"run_true": {"ms": run_ms}} | {
        name: {"first_ms": median(each), "first_to_run_true": median(each) / run_ms}
        for name, each in times.items()
    }


def further_of_java(command: Command, brokers: int, spring_brokers: int) -> Figures:
    """Return the medians in milliseconds, and the host's memory and descriptors."""
    figures = _figures(*command, brokers, spring_brokers)
    return {name: value for name, value in figures.items() if not name.startswith("first")}


def further_of(command: Command, brokers: int) -> Figures:
    in_a_row, with_tests = _figures(*command, brokers), _figures(*command, 30, TEST_MS)
    return {
        "further_ms": median(in_a_row["further_ms"]),
        "after_a_test_ms": median(with_tests["further_ms"]),
        "close_ms": median(in_a_row["close_ms"]),
    }


def _figures(*command: object) -> dict[str, Any]:
    figures: dict[str, Any] = json.loads(_run(*command).splitlines()[-1])
    return figures


def _run(*command: object) -> str:
    words = [str(each) for each in command]
    done = subprocess.run(words, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{words[0]} failed:\n{done.stdout[-4000:]}{done.stderr[-4000:]}")
    return done.stdout


def main() -> None:
    parser = argparse.ArgumentParser(description="Time the starts of brokers from each library.")
    parser.add_argument("--program", type=Path, default=Path(sys.executable).with_name("kbroker"))
    parser.add_argument("--runs", type=int, default=9, help="for the median of the first broker")
    parser.add_argument("--brokers", type=int, default=200, help="further ones; 0 skips them")
    parser.add_argument("--spring-brokers", type=int, default=10, help="0 skips Spring")
    arguments = parser.parse_args()
    program, brokers = arguments.program.absolute(), arguments.brokers
    with tempfile.TemporaryDirectory() as work:
        java, go = build_java(program, work), build_go(program, work)
        node = ("env", f"KBROKER_PROGRAM={program}", "node", NODE_SCRIPT)
        only_first = {"java": java, "go": (*go, 0), "node": (*node, 0)}
        figures = first_brokers(program, only_first, arguments.runs)
        if brokers:
            figures["java"] |= further_of_java(java, brokers, arguments.spring_brokers)
            figures["go"] |= further_of(go, brokers)
            figures["node"] |= further_of(node, brokers)
    print(json.dumps(figures, indent=2))


if __name__ == "__main__":
    main()
