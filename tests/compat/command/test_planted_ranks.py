"""A planted bug that looks slight, but stops a client, is one cause that breaks clients."""

import pytest

from kbroker.compat.command.pytest_checks import SUITE
from tests.compat.planted.bugs import CLIENTS, committed, replace_error
from tests.compat.planted.proxy import behind_proxy

from .running import checks, compat


def topics_are_always_created(call):
    call.request.allow_auto_topic_creation = True
    yield


def the_commit_of_nothing_gets_another_error(call):
    yield
    replace_error([call.response], "INVALID_TXN_STATE", "UNKNOWN_SERVER_ERROR")


def empty_metadata_is_null(call):
    yield
    for one in committed(call):
        one.metadata = one.metadata or None


def the_cluster_id_is_null(call):
    yield
    call.response.cluster_id = None


# The title of each plant's cause, which starts with its API, and the checks that show it.
PLANTS = {
    topics_are_always_created: (
        "Metadata: NONE instead of UNKNOWN_TOPIC_OR_PARTITION",
        *("metadata.by_name", "behaviour.topics"),
    ),
    the_commit_of_nothing_gets_another_error: (
        "EndTxn: UNKNOWN_SERVER_ERROR instead of INVALID_TXN_STATE",
        "transactions.ends",
    ),
    empty_metadata_is_null: (
        "OffsetFetch: metadata is null",
        *("group_offsets.committed", "behaviour.offset_commits"),
    ),
    the_cluster_id_is_null: (
        "Metadata: cluster_id is null",
        *("metadata.by_name", "behaviour.cluster"),
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("plant", PLANTS)
def test_a_bug_that_stops_a_client_is_one_cause_that_breaks_clients(new_broker, tmp_path, plant):
    title, *ids = PLANTS[plant]
    with behind_proxy(new_broker, [(title.partition(":")[0], plant)], {}) as bootstrap:
        baseline = SUITE / "kbroker-baseline.toml"
        ended = compat(tmp_path, bootstrap, "--baseline", baseline, *checks(*ids))
    assert ended.status == 1, ended.out + ended.err
    causes = [one for one in ended.report["findings"] if not one["accepted"]]
    assert [(one["severity"], one["title"]) for one in causes] == [(CLIENTS, title)]


@pytest.mark.slow
def test_a_topic_with_another_error_is_explained_by_its_name_and_both_codes(new_broker, tmp_path):
    def missing_topics_are_found(call):
        yield
        replace_error(call.response.topics, "UNKNOWN_TOPIC_OR_PARTITION", "NONE")

    with behind_proxy(new_broker, [("Metadata", missing_topics_are_found)], {}) as bootstrap:
        ended = compat(tmp_path, bootstrap, *checks("metadata.by_name"))
    (cause,) = ended.report["findings"]
    (symptom,) = cause["symptoms"]
    assert symptom["cases"][0].endswith(
        'topics["@-missing"].error_code should be "UNKNOWN_TOPIC_OR_PARTITION", and is "NONE"'
    )
    assert '-missing"].error_code: expected "UNKNOWN_TOPIC_OR_PARTITION", got "NONE"' in ended.out
