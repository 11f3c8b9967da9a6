"""The harm that each trouble excuses, what it leaves behind, and the services that it spares."""

from dataclasses import replace

import pytest

from kbroker.drills.plan.planning import why_impossible
from kbroker.drills.troubles.cells import Cell
from kbroker.drills.troubles.definitions import TROUBLES
from kbroker.drills.troubles.moments import CallMoment, Phase, Site
from kbroker.drills.troubles.profile import Trait
from kbroker.drills.troubles.trouble import Excuse, Nodes, Start
from tests.kbroker.drills.samples import DB, cell, legal_cells, profile, working

NOTHING, REPEATS = Excuse.NOTHING, Excuse.REPEATS
OUTAGE = REPEATS | Excuse.RESTARTS  # a service may exit until it is over
RETRIES = OUTAGE | Excuse.COMMITS_GOING_BACK
FATAL = RETRIES | Excuse.ABANDONED_WRITES | Excuse.DISORDER
OTHER_RESULTS = Excuse.DISORDER | Excuse.WRONG_RESULTS
WARNS, ONLY_LOSS = Excuse.ALL, Excuse.ALL_BUT_LOSS
EXCUSES = {
    # A graceful stop, and any input that Kafka's format allows, must do no harm at all.
    NOTHING: """sigterm short read-replica no-sessions cold recompression partial-batch
        restart-after-gaps gzip large-batch compacted-first compacted-between compacted-last
        compacted-batches empty-batches empty-markers delete-horizon high-offsets lone-markers
        interleaved-transactions interleaved-aborts only-aborted open-transaction backlog trickle
        large""",
    REPEATS: """reset lost-response timed-out refused delayed split abortable flaky closed
        closed-after cut-response slow-response dead-connection idle-close status-307 status-408
        status-409-after status-412-after status-413 status-500-after status-502-after
        status-504-after retry-date interim-response reframed-response connection-close freeze
        standstill eviction second-instance fencing move heartbeat-interval standby-tasks
        mid-batch""",
    REPEATS | Excuse.ABANDONED_WRITES: "sigkill",
    REPEATS | Excuse.COMMITS_GOING_BACK: "blackout rolling-restart node-crash",
    REPEATS | Excuse.EXITS: "late-start",
    OUTAGE: """down long-down partition-down record-down connection-refused connect-timeout
        black-hole no-response poison-record status-400 status-401 status-403 status-404 status-429
        status-500 status-502 status-504 idle-connections expired-login rebalance-timeout
        deleted-records expired-locks lost-share-session""",
    RETRIES: """old-leader no-leader lagging-leader no-end-offset failed-disk unknown-topic
        unknown-partition old-coordinator no-coordinator loading-coordinator unstable-offsets
        busy-transaction evicted-session node-gone first-node-gone new-address new-node
        reassignment preferred-election swapped-addresses upgrade minor-upgrade""",
    FATAL: """server-error corrupt no-controller slow-controller created-meanwhile mutation-quota
        expired-producer transaction-timeout expired-transactional-id silent-node isolated-node
        too-few-replicas full-disk request-quota rollback transaction-version refused-login
        refused-renewal fenced-instance unreleased-instance full-share-sessions
        first-node-silent""",
    FATAL | Excuse.EXITS | Excuse.WRONG_RESULTS: "retention retention-while-stopped",
    OTHER_RESULTS: "append-time broker-timestamps unordered-timestamps odd-headers",
    OUTAGE | OTHER_RESULTS: "more-partitions more-output-partitions",
    # Only a lost record fails these.
    ONLY_LOSS: "snappy snappy-raw lz4 zstd format-1",
    ONLY_LOSS | REPEATS: "upstream-duplicates",
    ONLY_LOSS | OUTAGE: "rejection expired-offsets",
    ONLY_LOSS | FATAL: "recreated-output untrusted-certificate damaged-batch",
    # An operator's mistake causes these, or a service may never meet them.
    WARNS: "gaps transactions aborted-input",
    WARNS | REPEATS: """denied status-302 status-409 status-412 compaction empty-value tombstone
        unreadable empty-object format-0 no-timestamps old-timestamps future-timestamps null-key
        empty-key no-headers null-headers""",
    WARNS | FATAL: """full-group unclean-election recreated-input matching-topic size-limit
        timestamp-limit revoked-read revoked-write revoked-group revoked-transactional-id
        rewound-offsets deleted-group group-version mirror-failover other-assignor""",
}
# By a fact of the calm run, the troubles that cannot happen to a service if it is different.
OF_THE_INPUT = """retention retention-while-stopped compaction expired-offsets unclean-election
    more-partitions matching-topic recreated-input revoked-read mirror-failover partial-batch
    mid-batch restart-after-gaps late-start damaged-batch backlog large"""
NEEDS = [
    ({"has_json_input": False}, "empty-object"),
    ({"has_headers": False}, "no-headers null-headers"),
    ({"reads_committed": False}, "aborted-input interleaved-aborts only-aborted"),
    ({"reads_one_topic": False}, "more-partitions"),
    ({"patterns": ()}, "matching-topic"),
    ({"logs_in": False}, "expired-login refused-login refused-renewal"),
    ({"uses_tls": False}, "untrusted-certificate"),
    ({"may_skip": False}, "no-end-offset"),
    ({"links_with_writes": ()}, "status-404 status-409 status-409-after status-413"),
    ({"links_with_conditions": ()}, "status-412 status-412-after"),
    ({"has_transactional_offsets": False}, "unstable-offsets"),
    (
        {"has_transactions": False},
        "transaction-timeout expired-transactional-id transaction-version expired-producer",
    ),
    (
        {"calls": {}},
        "idle-close expired-offsets rewound-offsets mid-batch restart-after-gaps",
    ),
    (
        {"written_partitions": 0},
        "partition-down split expired-producer more-output-partitions recreated-output",
    ),
    (
        {"acks": {1, -1}},
        """move node-crash node-gone silent-node isolated-node first-node-gone new-address new-node
        reassignment preferred-election unclean-election too-few-replicas swapped-addresses
        more-output-partitions first-node-silent""",
    ),
    (
        {"has_group": False},
        """freeze eviction full-group rebalance-timeout rewound-offsets deleted-group
        fenced-instance other-assignor mid-batch""",
    ),
    (
        {"has_consumer_protocol": True},
        "rebalance-timeout other-assignor upgrade rollback fenced-instance",
    ),
    (
        {"has_streams_group": True},
        "rebalance-timeout other-assignor upgrade rollback eviction fenced-instance",
    ),
    (
        {"has_share_group": True},
        """rebalance-timeout other-assignor upgrade rollback expired-offsets mirror-failover
        partial-batch mid-batch restart-after-gaps damaged-batch""",
    ),
    *(
        ({"traits": frozenset(Trait) - {trait}}, names)
        for trait, names in {
            Trait.FETCH_SESSIONS: "evicted-session no-sessions",
            Trait.LEADER_EPOCHS: "lagging-leader",
            Trait.READ_REPLICAS: "read-replica",
            Trait.QUOTA_ERRORS: "mutation-quota",
            Trait.STATIC_MEMBERS: "fenced-instance",
            Trait.STABLE_OFFSETS: "unstable-offsets",
        }.items()
    ),
]
# A transactional service in a classic group, which has all else that some trouble needs.
SERVICE = profile(
    calls=working(Site.COMMIT, DB),
    traits=frozenset(Trait),
    patterns=("in.*",),
    **dict.fromkeys(("links_with_writes", "links_with_conditions"), (DB,)),
    **dict.fromkeys(("has_json_input", "has_headers", "reads_committed", "reads_one_topic"), True),
    **dict.fromkeys(("logs_in", "uses_tls", "has_transactions", "has_transactional_offsets"), True),
    has_refusable_writes=True,
)


def names_with(is_wanted):
    return {name for name, each in TROUBLES.items() if is_wanted(each)}


def sparing(**facts):
    """Return the troubles that need more, at a call for which no moment has a need of its own."""
    seen = replace(SERVICE, **facts)
    return names_with(
        lambda e: not all(need.is_met(Cell(CallMoment(DB), (e,)), seen) for need in e.needs)
    )


def test_each_trouble_excuses_only_the_harm_that_a_correct_service_cannot_avoid():
    wanted = {name: harm for harm, names in EXCUSES.items() for name in names.split()}
    assert {name: each.excuses for name, each in TROUBLES.items()} == wanted
    assert names_with(lambda each: each.excuses_at) == {"server-error"}
    assert TROUBLES["server-error"].excuses_at == {Site.METADATA: Excuse.STALLS}


@pytest.mark.parametrize("name", ["delayed", "down", "standstill", "node-crash"])
def test_an_outage_beyond_the_timeouts_of_clients_excuses_their_retries(name):
    short, long = (cell(f"write+{name}:lasts={each}s").troubles[0] for each in (1, 7))
    assert (short.excuses, long.excuses) == (TROUBLES[name].excuses, RETRIES)


def test_a_trouble_that_cannot_be_undone_is_the_last_on_its_start():
    assert names_with(lambda each: each.start is Start.LAST) == {
        *("retention", "retention-while-stopped", "compaction", "unclean-election"),
        *("node-gone", "silent-node", "first-node-gone", "new-address", "new-node"),
        *("more-partitions", "matching-topic", "more-output-partitions", "deleted-records"),
        *("recreated-output", "recreated-input", "transaction-version", "group-version"),
        *("swapped-addresses", "mirror-failover", "first-node-silent"),
    }
    own = {"expired-offsets", "rewound-offsets", "deleted-group", "read-replica"}
    assert names_with(lambda each: each.start is Start.OWN) == own


def test_a_trouble_of_one_node_among_others_gets_a_cluster():
    assert names_with(lambda each: each.nodes is Nodes.CLUSTER_NEEDED) == {
        *("read-replica", "move", "node-crash", "node-gone", "silent-node", "isolated-node"),
        *("first-node-gone", "new-address", "new-node", "reassignment", "preferred-election"),
        *("unclean-election", "too-few-replicas", "swapped-addresses", "first-node-silent"),
    }
    in_turn = {"rolling-restart", "upgrade", "minor-upgrade", "rollback"}
    assert names_with(lambda each: each.nodes is Nodes.CLUSTER_PREFERRED) == in_turn


def test_the_verdict_knows_which_troubles_fail_writes_or_add_records():
    assert names_with(lambda each: each.fails_writes_for_good) == {
        *("rejection", "server-error", "size-limit", "timestamp-limit", "revoked-write"),
        *("refused-login", "refused-renewal", "untrusted-certificate"),
    }
    aborting = {"aborted-input", "interleaved-aborts", "only-aborted"}
    assert names_with(lambda each: each.aborts_input) == aborting
    assert names_with(lambda each: each.bad_record) == {
        *("empty-value", "tombstone", "unreadable", "empty-object"),
        *("null-key", "empty-key", "no-headers", "null-headers"),
    }


@pytest.mark.parametrize(("facts", "names"), NEEDS, ids=[next(iter(each)) for each, _ in NEEDS])
def test_a_trouble_spares_a_service_that_lacks_what_it_needs(facts, names):
    assert sparing(**facts) - sparing() == set(names.split())


def test_a_service_without_an_input_topic_is_spared_the_troubles_of_one():
    of_records = names_with(lambda each: each.prepare)
    assert sparing(is_fed=True) - sparing() == of_records | set(OF_THE_INPUT.split())


@pytest.mark.parametrize(
    ("facts", "names"),
    [
        ({"has_consumer_protocol": True}, "heartbeat-interval group-version unreleased-instance"),
        ({"has_streams_group": True}, "heartbeat-interval standby-tasks"),
        (
            {"has_share_group": True},
            "heartbeat-interval expired-locks lost-share-session full-share-sessions",
        ),
        ({"has_transactional_offsets": False}, "abortable"),
    ],
)
def test_some_troubles_happen_only_to_another_kind_of_service(facts, names):
    assert sparing() - sparing(**facts) == set(names.split())


@pytest.mark.parametrize(
    ("name", "possible", "impossible"),
    [
        ("heartbeat+loading-coordinator", {"has_consumer_protocol": True}, {}),
        ("heartbeat+fenced-instance", {}, {"has_consumer_protocol": True}),
        ("heartbeat+second-instance", {}, {"has_consumer_protocol": True}),
        ("commit+transaction-timeout", {}, {"has_transactional_offsets": False}),
        ("commit+fencing", {}, {"has_transactional_offsets": False}),
        ("commit+full-disk", {}, {"has_share_group": True}),
        ("commit+timed-out", {}, {"has_share_group": True}),
        ("idle+recreated-output", {}, {"acks": {0}}),
    ],
)
def test_a_need_can_depend_on_the_moment(name, possible, impossible):
    assert why_impossible(cell(name), replace(SERVICE, **possible), True) is None
    assert why_impossible(cell(name), replace(SERVICE, **impossible), True)


def test_a_default_run_plans_each_trouble_unless_the_reference_says_otherwise():
    alone = (each for each in legal_cells() if len(each.troubles) == 1)
    planned = {e.troubles[0].name for e in alone if e.troubles[0].planned(e.moment)}
    # The first needs --only, the second has a named drill, and the third a moment of its own.
    assert set(TROUBLES) - planned == {"dead-connection", "transactions", "late-start"}


def test_some_troubles_happen_only_before_the_work():
    early = {n: [*e.phases] for n, e in TROUBLES.items() if Phase.WORKING not in e.phases}
    at_starts = ("full-group", "unreleased-instance", "other-assignor", "full-share-sessions")
    assert early == {"late-start": [Phase.FIRST], **{each: [Phase.START] for each in at_starts}}


def test_a_trouble_that_changes_the_next_records_does_not_begin_with_a_backlog():
    assert names_with(lambda each: each.needs_portions) == {
        *("compaction", "more-partitions", "more-output-partitions", "matching-topic"),
        *("partial-batch", "mid-batch", "restart-after-gaps"),
    }
