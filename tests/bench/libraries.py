"""How fast the libraries for Java, Go and Node start brokers, beside Spring's embedded Kafka."""

import json
import os
import sys
import time
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING, Any

from kbroker.compat.brokers import REPOSITORY
from tests.bench.findings import Findings
from tests.bench.load import output_of

if TYPE_CHECKING:
    from tests.bench.columns import Column
    from tests.bench.findings import Results
    from tests.bench.sizes import Sizes

PROGRAM = Path(sys.executable).with_name("kbroker")
PROJECT = Path(__file__).parent / "java" / "starts"
PACKAGING = REPOSITORY / "packaging"
TEST_MS, TESTS = 100, 30  # as in Starts.java
HOST_EXIT_S = 0.2  # a host cleans up after its run has ended, which would slow the next run
SPRING = "Spring's embedded Kafka"


def starts(_columns: list[Column], folder: Path, sizes: Sizes) -> Results:
    java, go = _build_java(folder), folder / "bench"
    output_of("go", "build", "-C", PACKAGING / "go", "-o", go, "./internal/bench")
    variable = ("env", f"KBROKER_PROGRAM={PROGRAM}")
    others = {
        "Go": (*variable, go),
        "Node": (*variable, "node", PACKAGING / "node" / "scripts" / "bench.js"),
    }
    for _ in range(sizes.first_starts):
        for name, command in {"Java": java, **{k: (*v, 0) for k, v in others.items()}}.items():
            yield name, _findings(first=_figures(*command)["first_ms"])
            time.sleep(HOST_EXIT_S)
    found = _figures(*java, sizes.further_starts, sizes.spring_starts)
    yield "Java", _findings(further=found["further_ms"], after_a_test=found["after_a_test_ms"])
    for name, command in others.items():
        further = median(_figures(*command, sizes.further_starts)["further_ms"])
        after_a_test = median(_figures(*command, TESTS, TEST_MS)["further_ms"])
        yield name, _findings(further=further, after_a_test=after_a_test)
    yield SPRING, _findings(first=found["spring_first_ms"], further=found["spring_further_ms"])


def _build_java(work: Path) -> tuple[object, ...]:
    """Compile Starts.java and the library into `work`, and return the command that runs it."""
    jars, library = work / "jars", PACKAGING / "java" / "src" / "main" / "java"
    output_of("mvn", "-q", "-f", PROJECT, "dependency:build-classpath", f"-Dmdep.outputFile={jars}")
    path = os.pathsep.join([str(work), jars.read_text()])
    options = "-proc:none", "-XDstringConcat=inline"  # as in the library's pom.xml
    source = PROJECT / "Starts.java"
    output_of("javac", *options, "-cp", path, "-sourcepath", library, "-d", work, source)
    return "java", "-cp", path, f"-Dkbroker.program={PROGRAM}", f"-Djava.io.tmpdir={work}", "Starts"


def _figures(*command: object) -> dict[str, Any]:
    return json.loads(output_of(*command).splitlines()[-1])


def _findings(**times_ms: float) -> Findings:
    return Findings({f"libraries.{name}": each for name, each in times_ms.items()})
