"""No request that changes many things is quadratic, and each is split into turns where it may be.

Work is counted in function calls. Turns are made short, so that few entries fill many of them.
"""

import sys
from contextlib import suppress

import pytest
import trio

from kbroker.broker.access_rules import call
from kbroker.broker.apis import APIS
from kbroker.broker.handlers import txn_offset_commit
from kbroker.config.parsers.authorizer import STANDARD_AUTHORIZER
from kbroker.turns import steps
from kbroker.turns.driver import Turns
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.response_errors import error_codes
from tests.kbroker.broker import wide_changes
from tests.sim.simulator.broker import Machine

SIZE = 24
SETTINGS = {
    "authorizer.class.name": STANDARD_AUTHORIZER,
    "allow.everyone.if.no.acl.found": "true",
    "offsets.topic.num.partitions": "5",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
}
IN_TURNS = {
    *("CreateAcls", "DeleteAcls", "AlterUserScramCredentials", "AlterClientQuotas"),
    *("CreateTopics", "CreatePartitions", "DeleteTopics", "AlterConfigs", "DeleteGroups"),
    *("IncrementalAlterConfigs", "ElectLeaders", "AlterPartitionReassignments"),
    *("DeleteRecords", "WriteTxnMarkers", "AlterReplicaLogDirs", "AlterShareGroupOffsets"),
}
ONLY_LINEAR = {
    *("OffsetCommit", "TxnOffsetCommit", "OffsetDelete", "AddPartitionsToTxn", "EndTxn"),
    *("DeleteShareGroupOffsets", "LeaveGroup", "UpdateFeatures"),
}
WITHOUT_CASE = {
    "CreateDelegationToken": "creates one token",
    "DeleteShareGroupState": "does the work of DeleteShareGroupOffsets",
    "StreamsGroupTopologyDescriptionUpdate": "changes one group",
}
ERRORS = {
    "ElectLeaders": {ErrorCode.ELECTION_NOT_NEEDED},
    "LeaveGroup": {ErrorCode.UNKNOWN_MEMBER_ID},
    "UpdateFeatures": {ErrorCode.INVALID_UPDATE_VERSION},
}


class Calls(trio.abc.Instrument):
    """Counts the calls in each turn of all tasks but the current one."""

    def __init__(self):
        self.of_turns = []
        self._own = trio.lowlevel.current_task()

    def before_task_step(self, task):
        if task is not self._own:
            self.of_turns.append(0)
            sys.setprofile(self._count)

    def after_task_step(self, task):
        sys.setprofile(None)

    def _count(self, _frame, event, _argument):
        self.of_turns[-1] += event in ("call", "c_call")


async def ask(client, step):
    return await client.call(step.request, API_TABLE[step.request.API_KEY].response, step.version)


async def calls_by_step(client, scenario):
    found, response = {}, None
    with suppress(StopIteration):
        while step := scenario.send(response):
            if step.name is None:
                response = await ask(client, step)
                continue
            trio.lowlevel.add_instrument(calls := Calls())
            try:
                response = await ask(client, step)
            finally:
                trio.lowlevel.remove_instrument(calls)
            assert set(error_codes(response)) == ERRORS.get(step.name.split()[0], set()), step.name
            found[step.name] = calls.of_turns
            await trio.sleep(0.01)  # lets the work that follows a response end
    return found


def test_every_api_that_creates_alters_or_deletes_has_a_case_or_a_reason():
    verbs = ("Create", "Alter", "Delete", "Update", "Commit")
    changing = {api.name for api in APIS if any(verb in api.name for verb in verbs)}
    assert changing <= {*IN_TURNS, *ONLY_LINEAR, *WITHOUT_CASE}


@pytest.mark.parametrize("scenario", wide_changes.SCENARIOS)
async def test_work_is_linear_in_the_entries_and_split_into_turns(
    scenario, monkeypatch, autojump_clock
):
    for module, name, value in (
        (Turns, "is_over", lambda _: True),
        (steps, "ORDINARY_ENTRIES", 16),
        (steps, "ENTRIES_A_STEP", 16),
        (call, "LARGE_ENTRIES", 1),
        (txn_offset_commit, "LARGE_ENTRIES", 1),
    ):
        monkeypatch.setattr(module, name, value)
    async with Machine().broker(settings=SETTINGS) as client:
        for key_type in (0, 1):
            await ask(client, wide_changes.step("FIND_COORDINATOR", None, 3, key_type=key_type))
        await calls_by_step(client, scenario(SIZE // 4))  # imports handlers and compiles codecs
        few = await calls_by_step(client, scenario(SIZE))
        many = await calls_by_step(client, scenario(4 * SIZE))
    for name, calls in many.items():
        assert sum(calls) < 5.5 * sum(few[name]), name
        if name.split()[0] not in ONLY_LINEAR:
            assert max(calls) < 0.5 * sum(calls), name
