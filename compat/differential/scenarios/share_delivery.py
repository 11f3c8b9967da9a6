"""ShareFetch and ShareAcknowledge: sessions, acquisition, acknowledgements and delivery counts."""

from typing import TYPE_CHECKING, Any

from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.share_members import (
    ACCEPT,
    GAP,
    REJECT,
    RELEASE,
    RENEW,
    Session,
    Stage,
)
from kbroker.compat.differential.topic_requests import NO_SUCH_ID, batch, fill
from kbroker.compat.marks import Needs
from kbroker.wire.messages.share_acknowledge import ShareAcknowledgeRequest
from kbroker.wire.messages.share_fetch import ForgottenTopic, ShareFetchRequest

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer

MARKS = [Needs.ONE_BROKER]
APIS = (ShareFetchRequest, ShareAcknowledgeRequest)
RENEWING: dict[str, Any] = {
    "is_renew_ack": True,
    **dict.fromkeys(("max_wait_ms", "min_bytes", "max_bytes", "max_records"), 0),
}


@scenario(*APIS)
def sessions(peer: Peer) -> None:
    stage = Stage(peer, 2)
    wrong: list[dict[str, Any]] = [
        {"group_id": None},
        *({"member_id": each} for each in (None, "", "x" * 37)),
        *({"share_session_epoch": each} for each in (-2, 7)),
    ]
    for version in peer.shared(ShareFetchRequest):
        group = stage.group(f"v{version}")
        one, two = Session(group, "one", version), Session(group, "two", version)
        one.acknowledge("opens")
        one.fetch("opens with acknowledgements", (0, 0, ACCEPT))
        for send in (one.fetch, one.acknowledge):
            send("closes nothing", share_session_epoch=-1)
        one.fetch("opens")
        for fields in wrong:
            one.fetch(f"{fields}", **fields)
            one.acknowledge(f"{fields}", **fields)
        one.fetch_nothing("has everything")
        one.fetch_nothing("opens again", share_session_epoch=0)
        one.fetch_nothing("adds an unknown partition", index=5)
        one.acknowledge("an unknown partition", (0, 0, ACCEPT), index=5)
        one.acknowledge("no ranges")
        forgotten = [ForgottenTopic(topic_id=stage.topic.id, partitions=[5])]
        one.fetch_nothing("forgets it", forgotten_topics_data=forgotten)
        one.fetch("closes", (0, 0, ACCEPT), share_session_epoch=-1)
        two.fetch("gets what was held")
        two.acknowledge("closes", topics=[], share_session_epoch=-1)
        one.fetch("gets it in turn")
        two.fetch_nothing("opens")
        peer.drop(one.connection)
        two.fetch("gets it after a disconnection")
        two.acknowledge("an unknown topic id", (0, 0, ACCEPT), topic_id=NO_SUCH_ID)
        Session(group, "three", version).fetch("an unknown topic id", topic_id=NO_SUCH_ID)
    Session(stage.group("uninitialized", None), "one").fetch("opens")


@scenario(*APIS)
def acknowledgements(peer: Peer) -> None:
    stage = Stage(peer, 6, 4)
    wrong: list[list[tuple[int, ...]]] = [
        [(3, 2, ACCEPT)],
        [(0, 1)],
        [(0, 2, ACCEPT, ACCEPT)],
        [(0, 0, 5)],
        [(0, 0, -1)],
        [(0, 0, RENEW)],
        [(-2, 0, ACCEPT)],
        [(3, 4, ACCEPT), (0, 1, ACCEPT)],
        [(0, 10, ACCEPT)],
        [(10, 2**63 - 1, ACCEPT)],
        [(0, 9, ACCEPT)],
        [(0, 1, ACCEPT), (1, 2, ACCEPT)],
    ]
    for version in peer.shared(ShareFetchRequest):
        group = stage.group(f"v{version}")
        one, two = Session(group, "one", version), Session(group, "two", version)
        one.fetch("the first batch", max_records=1)
        two.fetch("the second")
        for ranges in wrong:
            one.acknowledge(f"{ranges}", *ranges)
        one.fetch_nothing("malformed", *wrong[0])
        one.fetch_nothing("of another member", (6, 9, ACCEPT))
        two.acknowledge("accepts", (6, 9, ACCEPT))
        two.acknowledge("accepts again", (6, 9, ACCEPT))
        one.acknowledge("mixes", (0, 4, ACCEPT, RELEASE, REJECT, GAP, RELEASE))
        group.offsets("mixed")
        one.acknowledge("below the start", (0, 0, ACCEPT))
        one.acknowledge("released", (1, 1, ACCEPT))
        two.fetch("gets the released")
        one.acknowledge("of another member", (1, 1, ACCEPT))
        two.fetch_nothing("accepts", (1, 1, ACCEPT), (4, 4, ACCEPT))
        one.acknowledge("the last", (5, 5, ACCEPT))
        one.acknowledge("past the end", (10, 10, ACCEPT))
        group.offsets("finished")


@scenario(*APIS)
def limits(peer: Peer) -> None:
    stage = Stage(peer, *[3] * 12, 40, 40, 5)
    one = Session(stage.group("g", 1, share_partition_max_record_locks="100"), "one")
    one.fetch("from inside a batch", max_records=4)
    one.fetch("in ranges", max_records=13, batch_size=4)
    one.fetch("one byte", max_bytes=1)
    one.fetch("exactly four", max_records=4, share_acquire_mode=1)
    one.fetch("exactly three", max_records=3, share_acquire_mode=1)
    one.fetch_nothing("no records", max_records=0)
    one.fetch_nothing("too few bytes", min_bytes=100_000, max_records=1)
    one.fetch("up to the limit of locks")
    one.fetch_nothing("at the limit")
    one.acknowledge("releases", (6, 11, RELEASE))
    one.fetch("again at the limit")
    one.fetch("makes room", (1, 75, ACCEPT))


@scenario(*APIS)
def delivery_counts(peer: Peer) -> None:
    group = Stage(peer, 8).group("g")
    one = Session(group, "one")
    for turn, (first, last) in enumerate([(0, 7)] * 3 + [(0, 3), (0, 0), (1, 1)]):
        one.fetch(f"delivery {turn}")
        one.acknowledge(f"release {turn}", (first, last, RELEASE))
    group.offsets("two are archived")


@scenario(*APIS)
def settings(peer: Peer) -> None:
    stage = Stage(peer, 2)
    for enabled in ("true", "false"):
        group = stage.group(
            enabled, share_renew_acknowledge_enable=enabled, share_record_lock_duration_ms="50000"
        )
        one = Session(group, "one")
        one.fetch("opens")
        one.acknowledge("renews", (0, 1, RENEW), is_renew_ack=True)
        one.fetch("renews", (0, 1, ACCEPT, RENEW), **RENEWING)
        one.fetch("renews and fetches", (1, 1, RENEW), is_renew_ack=True)
    for label, reset in (("earliest", "earliest"), ("recent", "by_duration:P1D")):
        Session(stage.group(label, -1, share_auto_offset_reset=reset), "one").fetch("opens")
    group = stage.group("latest", -1)
    one = Session(group, "one")
    one.fetch("opens", max_wait_ms=2000)
    fill(peer, stage.topic, batch(peer, b"new"))
    one.fetch("gets only the new record")
    group.offsets("before any acknowledgement")
