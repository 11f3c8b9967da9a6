"""Our codecs against Apache Kafka's own Java classes, byte for byte and value for value.

Every schema at every version that the chosen release has, with random messages made on either side.
The versions that Kafka 4.0 removed are always compared with the oldest release's classes.
By default ten of each, and always the same ones: $KBROKER_CODEC_SAMPLES says how many (`all` for
200), and another $KBROKER_CODEC_SEED makes others.
"""

import os
import random
import re
from contextlib import ExitStack
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from kbroker.common.releases.release import NAMES, NEWEST, RELEASES
from kbroker.compat import apache
from kbroker.wire import codec, generate
from kbroker.wire.errors import EncodeError, ProtocolError
from kbroker.wire.schema import versions_of
from tests.interop.codecs.kafka_codecs import KafkaCodecs, as_json
from tests.interop.releases.module import module_name
from tests.kit.seeds import read_seed
from tests.wire.random_messages import all_versions, random_message

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.common.releases.release import Release
    from kbroker.wire.message import Message


SAMPLES_GIVEN = os.environ.get("KBROKER_CODEC_SAMPLES", "10")
SAMPLES = 200 if SAMPLES_GIVEN == "all" else int(SAMPLES_GIVEN)

OLDEST = RELEASES[NAMES[0]]
# Up to these releases, the same versions have fields with other names, or lack some.
CHANGED_AFTER = {
    "4.3": r"StreamsGroupHeartbeatResponse|StreamsGroupMetadataValue|TxnOffsetCommitRequest",
    # Its share APIs were drafts, and its records are compared as files, in tests/interop/files.
    "3.9": r"VoteRequest|ListConfigResources.*|.*Share.*|(?!.*(Request|Response)$).*",
}


def judge_of(cls: type[Message], version: int) -> Release:
    """Return the release to compare with: the oldest for a removed version, else the chosen."""
    return OLDEST if version in cls.REMOVED_VERSIONS else apache.chosen()


def versions_in(release: Release, cls: type[Message]) -> range:
    """Return the message's versions in a release, stable or not."""
    since = NAMES[NAMES.index(release.name) :]
    if any(re.fullmatch(CHANGED_AFTER.get(name, ""), cls.__name__) for name in since):
        return range(0)
    if cls.__name__.endswith("Header"):
        return versions_of(cls)
    if cls.__name__.endswith(("Request", "Response")):
        facts = import_module(f"kbroker.common.releases.{module_name(release.version)}")
        oldest, _, latest, _ = facts.APIS.get(cls.API_KEY, (0, -1, -1, ()))
    else:
        oldest, latest = release.record_versions(cls.__name__) or (0, -1)
    return range(oldest, latest + 1)


EVERY_VERSION = pytest.mark.parametrize(
    ("cls", "version"),
    [
        pytest.param(cls, version, id=f"{cls.__name__}-{version}")
        for cls, version in all_versions()
        if version in versions_in(judge_of(cls, version), cls)
    ],
)


@pytest.fixture(scope="module")
def codecs_of(
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[Callable[[Release], KafkaCodecs]]:
    """Start the Java program with a release's jars when that release is first needed."""
    sources = (Path(__file__).parent / "java").glob("*.java")
    folder = apache.compile_java(sources, tmp_path_factory.mktemp("codecs"))
    with ExitStack() as stack:

        @cache
        def start(release: Release) -> KafkaCodecs:
            command = apache.java_command(
                "Codecs", flags=["-XX:+UseSerialGC"], classes=folder, version=release.version
            )
            return stack.enter_context(KafkaCodecs(command))

        yield start


@pytest.fixture
def kafka(
    codecs_of: Callable[[Release], KafkaCodecs], cls: type[Message], version: int
) -> KafkaCodecs:
    return codecs_of(judge_of(cls, version))


@pytest.fixture
def rng(request: pytest.FixtureRequest) -> random.Random:
    seed = read_seed("KBROKER_CODEC_SEED", 0)
    return random.Random(f"{seed} {request.node.name}")


@EVERY_VERSION
def test_kafkas_java_classes_decode_the_messages_that_we_encode(
    kafka: KafkaCodecs, rng: random.Random, cls: type[Message], version: int
) -> None:
    for _ in range(SAMPLES):
        message = random_message(cls, version, rng)
        encoded = codec.encode(message, version)
        answer = kafka.parse(cls.__name__, version, encoded)
        assert answer.encoded == encoded
        assert answer.shown == as_json(message, version)


@EVERY_VERSION
def test_we_decode_the_messages_that_kafkas_java_classes_encode(
    kafka: KafkaCodecs, rng: random.Random, cls: type[Message], version: int
) -> None:
    for _ in range(SAMPLES):
        answer = kafka.random(cls.__name__, version, rng.getrandbits(63))
        message = codec.decode(cls, version, answer.encoded)
        assert as_json(message, version) == answer.shown
        assert codec.encode(message, version) == answer.encoded


@EVERY_VERSION
def test_message_defaults_match_kafkas_java_classes(
    kafka: KafkaCodecs, cls: type[Message], version: int
) -> None:
    answer = kafka.default(cls.__name__, version)
    assert as_json(cls(), version) == answer.shown
    assert codec.encode(cls(), version) == answer.encoded


@EVERY_VERSION
def test_damaged_bytes_that_we_accept_decode_the_same_in_kafka(
    kafka: KafkaCodecs, rng: random.Random, cls: type[Message], version: int
) -> None:
    """We may refuse more than Kafka does, but must never decode the bytes differently."""
    for _ in range(SAMPLES):
        damaged = bytearray(codec.encode(random_message(cls, version, rng), version))
        if damaged:
            damaged[rng.randrange(len(damaged))] = rng.choice((0, 1, 2, 0x7F, 0xFF))
        try:
            message = codec.decode(cls, version, bytes(damaged))
        except ProtocolError:
            continue
        answer = kafka.parse(cls.__name__, version, bytes(damaged))
        assert answer.shown == as_json(message, version)


@EVERY_VERSION
def test_converting_a_message_to_another_version_matches_kafka(
    kafka: KafkaCodecs, rng: random.Random, cls: type[Message], version: int
) -> None:
    """Fields that a version lacks are left out where they are ignorable, and refused elsewhere."""
    for _ in range(SAMPLES):
        other = rng.choice(versions_in(judge_of(cls, version), cls))
        encoded = codec.encode(random_message(cls, version, rng), version)
        expected = kafka.convert(cls.__name__, version, encoded, other)
        message = codec.decode(cls, version, encoded)
        try:
            converted: bytes | None = codec.encode(message, other)
        except EncodeError:
            converted = None
        assert converted == expected


def test_the_generated_files_match_the_schemas_in_kafkas_jars() -> None:
    jars = [str(apache.libs(each.version)) for each in (NEWEST, OLDEST)]
    assert generate.main(["--jars", *jars, "--check"]) == 0
