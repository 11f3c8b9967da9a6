"""Apache Kafka as the reference: its jars by Maven coordinates, its tools as command lines.

`--kafka 4.3` chooses the release, for pytest and for every program in compat/. Its jars, tools and
brokers are the reference, and kbroker is started as that release. The `version` parameters here
select another release, for directories that pass between releases.

The jars come from Maven Central on first use (`mvn` and Java 17 or newer are needed) and stay in
~/.cache/kbroker/apache-kafka/<version>/libs. $KBROKER_KAFKA_LIBS names a folder that has those of
the chosen release.
"""

import argparse
import functools
import hashlib
import os
import shutil
import subprocess
import zipfile
from pathlib import Path
from typing import TYPE_CHECKING, Any

from kbroker.common.releases.release import CHOICES, DEFAULT, UnknownRelease, find_release
from kbroker.wire.api_keys import ApiKey

from .kit.caches import fill_once

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from kbroker.common.releases.release import Release

TOOLS = {
    "acls": "org.apache.kafka.tools.AclCommand",
    "api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
    "broker": "kafka.Kafka",
    "client-metrics": "org.apache.kafka.tools.ClientMetricsCommand",
    "cluster": "org.apache.kafka.tools.ClusterTool",
    "configs": "kafka.admin.ConfigCommand",
    "console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
    "console-producer": "org.apache.kafka.tools.ConsoleProducer",
    "console-share-consumer": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
    "consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "consumer-perf": "org.apache.kafka.tools.ConsumerPerformance",
    "delegation-tokens": "org.apache.kafka.tools.DelegationTokenCommand",
    "delete-records": "org.apache.kafka.tools.DeleteRecordsCommand",
    "dump-log": "org.apache.kafka.tools.DumpLogSegments",
    "e2e-latency": "org.apache.kafka.tools.EndToEndLatency",
    "features": "org.apache.kafka.tools.FeatureCommand",
    "get-offsets": "org.apache.kafka.tools.GetOffsetShell",
    "groups": "org.apache.kafka.tools.GroupsCommand",
    "leader-election": "org.apache.kafka.tools.LeaderElectionCommand",
    "log-dirs": "org.apache.kafka.tools.LogDirsCommand",
    "metadata-quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
    "producer-perf": "org.apache.kafka.tools.ProducerPerformance",
    "reassign-partitions": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    "replica-verification": "org.apache.kafka.tools.ReplicaVerificationTool",
    "share-groups": "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
    "storage": "kafka.tools.StorageTool",
    "streams-groups": "org.apache.kafka.tools.streams.StreamsGroupCommand",
    "topics": "org.apache.kafka.tools.TopicCommand",
    "transactions": "org.apache.kafka.tools.TransactionsCommand",
    "verifiable-consumer": "org.apache.kafka.tools.VerifiableConsumer",
    "verifiable-producer": "org.apache.kafka.tools.VerifiableProducer",
}

# The classes that some releases have instead: the first two since 4.4, the others until 3.9.
_MOVED = {
    "configs": "org.apache.kafka.tools.ConfigCommand",
    "storage": "org.apache.kafka.tools.StorageTool",
    "acls": "kafka.admin.AclCommand",
    "api-versions": "kafka.admin.BrokerApiVersionsCommand",
    "console-producer": "kafka.tools.ConsoleProducer",
    "dump-log": "kafka.tools.DumpLogSegments",
}

# Flags for a JVM that runs for a second or two: no second compiler, no collector threads.
SHORT_RUN = ("-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData")
CACHE = Path("~/.cache/kbroker").expanduser()


_chosen = DEFAULT


class ToolError(Exception):
    """A tool of Apache Kafka ended with a status other than 0."""


def chosen() -> Release:
    """Return the reference release, which kbroker is also started as."""
    return _chosen


def choose(release: Release) -> None:
    """Set the reference release. Call it once, before anything is started."""
    global _chosen
    _chosen = release


def add_option(parser: argparse.ArgumentParser) -> None:
    """Add the option `--kafka RELEASE`, whose value the caller passes to `choose`."""
    parser.add_argument("--kafka", **OPTION)


def _release(text: str) -> Release:
    try:
        return find_release(text)
    except UnknownRelease as error:
        raise argparse.ArgumentTypeError(str(error)) from error


# The arguments of `--kafka`, for argparse and for pytest.
OPTION: Mapping[str, Any] = {
    "type": _release,
    "default": DEFAULT,
    "metavar": "RELEASE",
    "help": f"the Apache Kafka that judges: {CHOICES} (default: {DEFAULT.name})",
}


def libs(version: str | None = None) -> Path:
    """Return the folder with a version's jars and their dependencies, fetching them if needed.

    Raises CalledProcessError if Maven fails, FileNotFoundError if there is no `mvn` or the folder
    that $KBROKER_KAFKA_LIBS names has no kafka-clients jar.
    """
    given = os.environ.get("KBROKER_KAFKA_LIBS")
    version = version or _chosen.version
    if given and version == _chosen.version:
        folder = Path(given).expanduser()
        if not any(folder.glob("kafka-clients-*.jar")):
            raise FileNotFoundError(f"KBROKER_KAFKA_LIBS={given}: no kafka-clients jar there")
        return folder
    return kafka_jars(version, "kafka_2.13", "kafka-tools")


def kafka_jars(version: str, *artifacts: str, folder: str = "") -> Path:
    """Fetch artifacts of Apache Kafka once, and return the folder with their jars."""
    cache = CACHE / "apache-kafka" / version / folder
    return jars(cache, [("org.apache.kafka", artifact, version) for artifact in artifacts])


def jars(cache: Path, artifacts: Iterable[tuple[str, str, str]]) -> Path:
    """Fetch Maven artifacts (group, name, version) into `cache` once, and return their folder.

    Raises CalledProcessError if Maven fails.
    """

    def fetch() -> None:
        pom = cache / "pom.xml"
        pom.write_text(_pom(artifacts), "utf-8", newline="")
        goal = ["dependency:copy-dependencies", f"-DoutputDirectory={cache / 'libs'}"]
        # Kafka 3.9 brings a second SLF4J binding, about which every tool would warn.
        goal.append("-DexcludeArtifactIds=slf4j-reload4j")
        subprocess.run(["mvn", "-q", "-B", "-f", str(pom), *goal], check=True)

    fill_once(cache, fetch)
    return cache / "libs"


def java_command(
    main_class: str,
    *args: str,
    heap: str = "512M",
    flags: Iterable[str] = (),
    classes: Path | None = None,
    version: str | None = None,
) -> list[str]:
    """Return the command line that runs a class from the jars, or from the folder `classes`.

    `flags` go to the JVM, and those of $KAFKA_OPTS after them.
    """
    given = os.environ.get("KAFKA_OPTS", "").split()
    jars = f"{libs(version)}/*"
    path = jars if classes is None else f"{classes}{os.pathsep}{jars}"
    native = "--enable-native-access=ALL-UNNAMED"  # or Java warns when a codec loads its library
    return ["java", f"-Xmx{heap}", native, *flags, *given, "-cp", path, main_class, *args]


def tool_command(
    name: str,
    *args: str,
    heap: str = "512M",
    flags: Iterable[str] = (),
    version: str | None = None,
) -> list[str]:
    """Return the command line of a tool, by the name of its shell script (see TOOLS)."""
    return java_command(
        main_class(name, libs(version)), *args, heap=heap, flags=flags, version=version
    )


@functools.cache
def main_class(name: str, folder: Path) -> str:
    """Return the main class of a tool in the jars of a folder."""
    if name in _MOVED and not has_class(folder, TOOLS[name]):
        return _MOVED[name]
    return TOOLS[name]


def has_class(folder: Path, name: str) -> bool:
    """Return True if one of Kafka's jars in a folder has the class."""
    for jar in folder.glob("kafka*.jar"):
        with zipfile.ZipFile(jar) as held:
            if f"{name.replace('.', '/')}.class" in held.namelist():
                return True
    return False


def compile_java(sources: Iterable[Path], into: Path) -> Path:
    """Compile Java programs against the jars, or copy the cached classes. Return `into`.

    Programs for share groups, named Share*.java, are left out if the release lacks those.
    """
    has_shares = _chosen.has_api(ApiKey.SHARE_FETCH)
    files = sorted(each for each in sources if has_shares or not each.name.startswith("Share"))
    digest = hashlib.sha256(b"\0".join([bytes(libs()), *(file.read_bytes() for file in files)]))
    cache = CACHE / "classes" / digest.hexdigest()[:16]
    command = ["javac", "-nowarn", "--release", "17", "-cp", f"{libs()}/*", "-d", str(cache)]
    fill_once(cache, lambda: subprocess.run([*command, *files], check=True))
    shutil.copytree(cache, into, dirs_exist_ok=True)
    return into


def _pom(artifacts: Iterable[tuple[str, str, str]]) -> str:
    entries = "".join(
        f"<dependency><groupId>{group}</groupId><artifactId>{name}</artifactId>"
        f"<version>{version}</version></dependency>"
        for group, name, version in (*artifacts, ("org.slf4j", "slf4j-nop", "1.7.36"))
    )
    return (
        '<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>'
        "<groupId>kbroker</groupId><artifactId>apache-kafka</artifactId><version>1</version>"
        f"<dependencies>{entries}</dependencies></project>\n"
    )
