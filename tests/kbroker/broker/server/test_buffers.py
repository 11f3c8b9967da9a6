"""The pool of receive buffers."""

from kbroker.broker.server.buffers import (
    LENT_BUFFERS_MAX,
    POOLED_BUFFER_BYTES,
    POOLED_BUFFERS_MAX,
    BufferPool,
)


def test_returned_buffers_are_reused_up_to_the_pool_size() -> None:
    pool = BufferPool()
    lent = [pool.take() for _ in range(POOLED_BUFFERS_MAX + 2)]
    assert {len(each) for each in lent} == {POOLED_BUFFER_BYTES}
    for each in lent:
        pool.give_back(each)
    assert pool.lent == 0
    again = [pool.take() for _ in lent]
    assert all(each is not pool.spare for each in again)
    assert len({id(each) for each in again}) == len(lent)
    assert len({id(each) for each in again} & {id(each) for each in lent}) == POOLED_BUFFERS_MAX


def test_a_buffer_of_another_size_is_not_pooled() -> None:
    pool = BufferPool()
    pool.take()
    other = bytearray(POOLED_BUFFER_BYTES - 1)
    pool.give_back(other)
    assert pool.lent == 1
    assert pool.take() is not other


def test_the_pool_reports_scarcity_above_its_limit_of_buffers_in_use() -> None:
    pool = BufferPool()
    lent = [pool.take() for _ in range(LENT_BUFFERS_MAX)]
    assert not pool.is_scarce
    lent.append(pool.take())
    assert pool.is_scarce
    pool.give_back(lent.pop())
    assert not pool.is_scarce
