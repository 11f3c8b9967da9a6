"""Bugs that need repetition, elapsed time or two features at once, as plants for the proxy."""

import select
import threading
import time

from kbroker.compat.behaviour.topic_requests import whole_batches
from kbroker.storage.record.batch import BatchHeader, records
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from tests.compat.planted.bugs import FETCHED, PRODUCED, SENT, committed, each


def counted(call, *key):
    """Return how often a plant has been here with this key, including this time."""
    call.memory[key] = call.memory.get(key, 0) + 1
    return call.memory[key]


def a_connection_is_closed_after_256_writes_with_acks_0(call):
    if call.request.acks == 0 and counted(call, threading.get_ident()) > 256:
        raise ConnectionAbortedError
    yield


def a_member_expires_while_its_join_waits(call):
    began = time.monotonic()
    yield
    if time.monotonic() - began > call.request.session_timeout_ms / 1000:
        call.response.error_code = ErrorCode.UNKNOWN_MEMBER_ID


def the_hundredth_write_with_acks_0_is_dropped(call):
    if counted(call) == 100:
        call.request.topic_data = []
    yield


def writes_with_acks_0_are_dropped_once_their_client_has_closed(call):
    poller = select.poll()
    poller.register(call.client, select.POLLRDHUP)
    if poller.poll(20):  # as in a proxy's queue
        call.request.topic_data = []
    yield


def offsets_cannot_join_a_transaction_while_a_rebalance_completes(call):
    if call.request.API_KEY == ApiKey.JOIN_GROUP:
        yield
        call.memory["is completing"] = not call.response.error_code
    elif call.request.API_KEY == ApiKey.SYNC_GROUP:
        yield
        call.memory["is completing"] = False
    else:
        yield
        if call.memory.get("is completing"):
            call.response.error_code = ErrorCode.REBALANCE_IN_PROGRESS


def a_repeated_batch_gets_the_offset_0(call):
    yield
    for sent, one in zip(each(call.request, SENT), each(call.response, PRODUCED), strict=True):
        if counted(call, bytes(sent.records)) > 1:
            one.base_offset = 0


def incremental_fetches_omit_aborted_transactions(call):
    yield
    for one in each(call.response, FETCHED) if call.request.session_epoch > 0 else ():
        one.aborted_transactions = []


def null_values_become_empty(call):
    for one in each(call.request, SENT):
        batch = memoryview(bytes(one.records))
        changed = [NewRecord(r.timestamp, r.key, r.value or b"", r.headers) for r in records(batch)]
        one.records = build_batch(changed, codec=BatchHeader(batch).codec)
    yield


def a_batch_over_the_limit_is_withheld(call):
    yield
    for one in each(call.response, FETCHED):
        if any(len(batch) > call.request.max_bytes for batch in whole_batches(one)):
            one.records = b""


def partitions_are_read_in_the_order_of_their_numbers(call):
    call.request.topics[0].partitions.sort(key=lambda one: one.partition)
    yield


def committed_offsets_are_cached(call):
    yield
    for one in committed(call):
        if one.committed_offset >= 0:
            one.metadata = call.memory.setdefault(one.partition_index, one.metadata)


def commits_are_refused(call):
    yield
    for one in each(call.response, "topics.partitions"):
        one.error_code = ErrorCode.REBALANCE_IN_PROGRESS


def every_member_gets_the_first_assignment(call):
    yield
    if call.response.assignment is not None:
        call.response.assignment = call.memory.get("first") or call.response.assignment
        if call.response.assignment.topic_partitions:
            call.memory["first"] = call.response.assignment


def the_high_watermark_stops_at_127(call):
    yield
    for one in each(call.response, FETCHED):
        one.high_watermark = min(one.high_watermark, 127)


def the_fiftieth_write_gets_no_response(call):
    if counted(call) == 50:
        call.request.acks = 0
    yield
