"""Every class at every version: what is encoded is decoded again, and both codecs agree."""

import random
from typing import TYPE_CHECKING

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kbroker.turns.steps import ENTRIES_A_STEP, at_once
from kbroker.wire import codec, reference
from kbroker.wire.errors import EncodeError, ProtocolError
from kbroker.wire.limits import NO_LIMITS
from kbroker.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from kbroker.wire.schema import fields_of
from tests.kit.tables import for_each_row

from .random_messages import all_versions, random_message, random_value

if TYPE_CHECKING:
    from kbroker.wire.message import Message

EVERY_VERSION = for_each_row(("cls", "version"), all_versions())


# Hypothesis derives its seeds from a test's id, so each row is a test of its own here.
@pytest.mark.parametrize(
    ("cls", "version"),
    [pytest.param(cls, version, id=f"{cls.__name__}-{version}") for cls, version in all_versions()],
)
@settings(max_examples=4, deadline=None, database=None)
@given(seed=st.integers(0, 2**32))
@pytest.mark.slow
def test_every_message_round_trips_and_the_compiled_and_reference_codecs_agree(
    cls: type[Message], version: int, seed: int
) -> None:
    message = random_message(cls, version, random.Random(seed))
    encoded = codec.encode(message, version)
    assert encoded == reference.encode(message, version)
    assert codec.decode(cls, version, encoded) == message
    assert reference.decode(cls, version, encoded) == message


@EVERY_VERSION
def test_codecs_that_run_in_steps_agree_with_the_reference(cls, version):
    message = random_message(cls, version, random.Random(4))
    encoded = reference.encode(message, version)
    assert b"".join(at_once(codec.encode_in_steps(message, version))) == encoded
    steps = codec.decode_in_steps(cls, version, b"xy" + encoded + b"z", 2, NO_LIMITS)
    assert at_once(steps) == message


def test_a_list_that_changes_while_it_is_encoded_in_steps_is_written_as_it_was():
    request = MetadataRequest(
        topics=[MetadataRequestTopic(name=name) for name in "abc" * ENTRIES_A_STEP]
    )
    expected = codec.encode(request, 9)
    steps = codec.encode_in_steps(request, 9)
    assert [next(steps), next(steps)] == [None, ENTRIES_A_STEP]
    request.topics.clear()
    assert at_once(steps) == [expected]


def test_an_invalid_message_raises_an_encode_error_in_steps_too():
    with pytest.raises(EncodeError, match="MetadataRequest version 9"):
        at_once(codec.encode_in_steps(MetadataRequest(topics=[7]), 9))


@EVERY_VERSION
def test_a_truncated_message_raises_a_protocol_error(cls: type[Message], version: int) -> None:
    rng = random.Random(1)
    encoded = codec.encode(random_message(cls, version, rng), version)
    # All of a short message; of a long one the head, the tail and some places between.
    ends = range(len(encoded))
    for end in ends if len(encoded) < 60 else (*ends[:20], *rng.sample(ends, 20), *ends[-20:]):
        with pytest.raises(ProtocolError):
            codec.decode(cls, version, encoded[:end])
        with pytest.raises(ProtocolError):
            reference.decode(cls, version, encoded[:end])


@EVERY_VERSION
def test_trailing_bytes_after_a_message_raise_a_protocol_error(
    cls: type[Message], version: int
) -> None:
    encoded = codec.encode(random_message(cls, version, random.Random(2)), version)
    for decode in (codec.decode, reference.decode):
        with pytest.raises(ProtocolError):
            decode(cls, version, encoded + b"\0")


@pytest.mark.slow
@EVERY_VERSION
def test_both_codecs_give_the_same_outcome_for_damaged_bytes(
    cls: type[Message], version: int
) -> None:
    """Neither codec may raise anything but ProtocolError."""
    rng = random.Random(3)
    for _ in range(6):
        damaged = bytearray(codec.encode(random_message(cls, version, rng), version))
        for _ in range(rng.randint(1, 3)):
            if damaged:
                value = rng.choice((0, 1, 0x7F, 0x80, 0xFF, rng.randrange(256)))
                damaged[rng.randrange(len(damaged))] = value
        assert _outcome(codec.decode, cls, version, bytes(damaged)) == _outcome(
            reference.decode, cls, version, bytes(damaged)
        )


@EVERY_VERSION
def test_ignorable_fields_of_other_versions_are_left_out(cls: type[Message], version: int) -> None:
    rng = random.Random(4)
    message = random_message(cls, version, rng)
    encoded = codec.encode(message, version)
    for field in fields_of(cls):
        if version not in field.versions and field.ignorable:
            setattr(message, field.name, random_value(field, field.versions.first, rng))
    assert codec.encode(message, version) == encoded == reference.encode(message, version)


def _outcome(decode: object, cls: type[Message], version: int, data: bytes) -> object:
    assert callable(decode)
    try:
        message = decode(cls, version, data)
    except ProtocolError:
        return ProtocolError
    # Encoded again, since a damaged float may be NaN, which equals nothing.
    return reference.encode(message, version)
