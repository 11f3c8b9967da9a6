"""The check of a topic's records allows only the repeats that no broker can recognize."""

import pytest

from kbroker.compat.kit.batches import batch
from tests.interop.replication.count import Stored, producers_of, wrong_order

FIRST, NEW_EPOCH, NEW_ID = (7, 0), (7, 1), (8, 0)


def judged(*copies, client="librdkafka", resending=("librdkafka",)):
    """Judge a partition to which a client sent 0, 1 and 2. A copy is a value and its producer."""
    stored = [Stored(0, offset, client, *each) for offset, each in enumerate(copies)]
    return list(wrong_order(stored, "t", 1, {client: 3}, resending))


def under(producer, *values):
    return [(each, producer) for each in values]


@pytest.mark.parametrize("later", [NEW_EPOCH, NEW_ID])
def test_a_repeat_under_another_epoch_or_id_is_allowed_only_for_a_resending_client(later):
    copies = [*under(FIRST, 0, 1), *under(later, 0, 1, 2)]
    assert judged(*copies) == []
    assert len(judged(*copies, client="java")) == len(judged(*copies, resending=())) == 2


@pytest.mark.parametrize(
    ("copies", "sentence"),
    [
        (under(FIRST, 0, 1, 1, 2), "at 2: librdkafka's record 1 is repeated within"),
        (under(FIRST, 0) + under(NEW_EPOCH, 0, 0, 1, 2), "at 2: librdkafka's record 0 is repeated"),
        (under(FIRST, 0) + under(NEW_EPOCH, 0, 1, 2) + under(FIRST, 0), "at 4: "),
        (under(FIRST, 0) + under(NEW_EPOCH, 2), "record 2 where 1 belongs"),
        (under(FIRST, 0, 2) + under(NEW_EPOCH, 1), "record 1 where 3 belongs"),
        (under(FIRST, 0, 1) + under(NEW_EPOCH, 1), "those from 2 on are not in t-0"),
    ],
    ids=["first epoch", "second epoch", "epoch resumed", "gap", "reordered", "end missing"],
)
def test_a_repeat_within_an_epoch_a_loss_and_a_reordering_are_reported(copies, sentence):
    assert sentence in judged(*copies)[-1]


def test_each_offset_of_a_segment_has_the_producer_of_its_batch():
    first, second = batch(b"0", b"1", producer=(*FIRST, 0)), batch(b"1", producer=(*NEW_EPOCH, 0))
    segment = first + (2).to_bytes(8) + second[8:]  # a batch begins with its base offset
    assert producers_of(segment) == {0: FIRST, 1: FIRST, 2: NEW_EPOCH}
