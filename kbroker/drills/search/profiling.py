"""Measures in the baseline run how each service uses Kafka, and how fast it is (`Profile`)."""

from collections import Counter
from dataclasses import replace
from statistics import median_high
from typing import TYPE_CHECKING, Final

from kbroker.client.admin.groups import CONSUMER_TYPE, STREAMS_TYPE
from kbroker.drills.events.log import mark_of
from kbroker.drills.faults import aims
from kbroker.drills.faults.events import Called, Wrote
from kbroker.drills.faults.moments import Phase, Site
from kbroker.drills.faults.profile import TIMER_S
from kbroker.drills.judge.topology import Connections, Topology, Write
from kbroker.drills.options.services import UNNAMED
from kbroker.drills.run.results.topic_watch import is_internal
from kbroker.drills.run.rounds.readiness import partitions_to_await
from kbroker.harness.check.libraries import framework_of

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping

    from kbroker.drills.events.summary import RoundSummary
    from kbroker.drills.faults.moments import Callee
    from kbroker.drills.faults.profile import Profile
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.run.services.live_service import LiveService
    from kbroker.drills.run.system.live_system import LiveSystem

CHANGELOG: Final = "-changelog"


def learn(live: LiveSystem, change: Callable[[LiveService, Profile], Profile]) -> None:
    """Apply `change` to each service's `Profile`, and recompute the one for the whole system."""
    profiles = {each.name: change(each, live.profile_of(each)) for each in live.services}
    live.learn(profiles[UNNAMED] if UNNAMED in profiles else _of_system(profiles))


def _of_system(profiles: Mapping[str, Profile]) -> Profile:
    """Merge the services' `Profile`s into one, for faults that affect all services at once.

    The result is based on the service that takes the input. It includes each property of the others
    that rules out a fault or lengthens a wait, such as keeping state or starting slowly.
    """
    every = list(profiles.values())
    entries = [each for each in every if not each.is_downstream] or every
    commits = [each.pace.commit_s for each in every if each.pace.commit_s is not None]
    pace = replace(
        entries[0].pace,
        start_s=max(each.pace.start_s for each in every),
        commit_s=max(commits, default=None),
    )
    return replace(
        entries[0],
        services=profiles,
        pace=pace,
        aims={},
        has_group=all(each.has_group for each in entries),
        reads_one_topic=all(each.reads_one_topic for each in entries),
        has_state=any(each.has_state for each in every),
        may_skip=any(each.may_skip for each in every),
        has_transactions=any(each.has_transactions for each in every),
        acks=frozenset(acks for each in every for acks in each.acks),
        written_partitions=sum(each.written_partitions for each in every),
    )


def after_first_round(
    live: LiveSystem, page: Page, early: Collection[str], service: LiveService, profile: Profile
) -> Profile:
    """Return `profile` updated with how the service behaved in its first run without faults.

    `early` has the topics that the service was fetching before any input was written.
    """
    reading, interceptor, tally = service.reading, service.interceptor, live.round.of(service.name)
    summary, groups, system = tally.summary, reading.groups.all, live.system
    protocol = next(iter(live.sandbox.hub.modes.protocols), "")  # of the bootstrap servers
    start_calls = service.start_calls.copy()
    if tally.calls[Site.PRODUCER_ID]:  # some producers wait for their first record
        start_calls[Site.PRODUCER_ID] = 1
    has_feed = system.options.feed is not None
    is_entry = (
        service is live.entry if has_feed else bool(reading.topics & {*system.template.topics})
    )
    has_state = any(
        topic.endswith(CHANGELOG)
        and (not service.is_in_system or is_internal(topic, reading.group_ids))
        for topic in live.watch.internal_topics
    )
    counts = {topic: index + 1 for topic, index in sorted(reading.inputs) if topic in early}
    return replace(
        _with_topics(live, service, profile),
        services={},
        awaited=profile.awaited | partitions_to_await(live, service),
        pace=replace(live.progress.measure(service.name), start_s=service.start_s),
        calls=in_phase(Phase.START, start_calls),
        inputs=counts if service.is_in_system else {},
        listens=service.is_in_system and (service.has_listened or service.is_listening()),
        http_links=frozenset(interceptor.http_links),
        links_with_writes=frozenset(interceptor.links_with_writes),
        links_with_conditions=frozenset(interceptor.links_with_conditions),
        links_with_ids=frozenset(interceptor.links_with_ids),
        has_json_input=all((each.value or b"{").startswith(b"{") for each in page.copy.records),
        seed_records=system.template.record_count,
        input_topics=len(system.template.topics),
        separates_copies=live.ledger.separates_copies,
        has_headers=all(each.headers for each in page.copy.records),
        is_fed=has_feed and is_entry,
        is_downstream=service.is_in_system and not is_entry,
        traits=frozenset(interceptor.traits),
        has_group=reading.is_owned,
        has_consumer_protocol=any(each.type == CONSUMER_TYPE for each in groups),
        patterns=tuple(pattern for each in groups for pattern in each.patterns),
        has_streams_group=any(each.type == STREAMS_TYPE for each in groups),
        has_share_group=reading.has_share_group,
        logs_in=protocol.startswith("SASL_"),
        uses_tls=protocol.endswith("SSL"),
        has_state=has_state,
        reads_one_topic=len(reading.read_topics) == 1 and not has_state,
        has_transactions=summary.has_transactions,
        has_transactional_offsets=summary.has_transactional_offsets,
        reads_committed=summary.reads_committed,
        acks=frozenset(summary.acks),
        has_refusable_writes=summary.has_refusable_writes,
        written_partitions=len(summary.written),
        may_skip=reading.has_asked_latest,
        unread_topics=frozenset(reading.unread),
        framework=framework_of(summary.client_ids, service.instances.supervisor.first_output),
        reader=summary.reader,
        writer=summary.writer,
        software=frozenset(summary.software),
    )


def after_second_round(
    live: LiveSystem,
    first: RoundSummary,
    of_work: Mapping[Callee, int],
    service: LiveService,
    profile: Profile,
) -> Profile:
    """Return `profile` updated with how the service behaved in its second run without faults.

    That run writes its input in portions. `of_work` counts the service's requests and calls for the
    middle portion, during which faults are later injected.
    """
    tally = live.round.of(service.name)
    calls = in_phase(Phase.WORKING, {each: of_work.get(each) or 1 for each in tally.calls})
    if profile.has_share_group:  # all its fetches may have had acknowledgements, and so be commits
        calls.setdefault((Phase.WORKING, Site.FETCH), 1)
    pace, again = profile.pace, live.progress.measure(service.name)
    if pace.commit_s is not None and again.commit_lag_s > pace.commit_lag_s:
        # The first round began at any time between two commits of a timer.
        pace = replace(pace, commit_s=pace.work_s + again.commit_lag_s)
    if pace.commit_s is not None and again.commit_s is None:
        # A slow commit timer happened to fire in the first round. Its period is unknown.
        pace, profile = replace(pace, commit_s=None), replace(profile, has_slow_timer=True)
    is_missed = pace.commit_s is None and not first.commits
    if is_missed and calls.pop((Phase.WORKING, Site.COMMIT), 0):
        # The timer fired only in the second round, so a fault could wait for a commit in vain.
        profile = replace(profile, has_slow_timer=True)
    # The first round has waited that much longer for a result, since the service was starting.
    late_s = (pace.work_s - pace.busy_s) - (again.work_s - again.busy_s)
    if profile.is_fed and late_s > TIMER_S:
        pace = replace(pace, start_s=pace.start_s + late_s, work_s=pace.work_s - late_s)
        profile = replace(profile, is_fed_early=True)
    profile = _with_aims(live, service, first, _with_topics(live, service, profile))
    return replace(
        profile,
        awaited=profile.awaited | partitions_to_await(live, service),
        pace=pace,
        calls={**profile.calls, **calls},
    )


def _with_topics(live: LiveSystem, service: LiveService, profile: Profile) -> Profile:
    """Return `profile` with the topics that the service has read and written, and its groups."""
    written = {topic for topic, _ in live.round.of(service.name).summary.written}
    reads, writes = (
        each - live.watch.internal_topics for each in (service.reading.read_topics, written)
    )
    return replace(
        profile,
        reads=profile.reads | reads,
        writes=profile.writes | writes,
        group_ids=profile.group_ids | service.reading.group_ids,
    )


def _with_aims(
    live: LiveSystem, service: LiveService, first: RoundSummary, profile: Profile
) -> Profile:
    """Return `profile` with the groups, producers and topics that a fault can single out.

    Only those that were active in both runs without faults count, since a required fault that never
    triggers fails the drill.
    """
    second = live.round.of(service.name).summary
    members = {each.group_id for each in service.reading.groups.all if each.members}
    groups = aims.patterns_of({*members, *second.committing})
    memberless = {*groups.values()} - {groups[each] for each in members}
    producers = aims.producer_patterns(
        {name: {*own, *first.producers.get(name, ())} for name, own in second.producers.items()}
    )

    def in_both(
        patterns: Mapping[str, str], ones: Collection[str], others: Collection[str]
    ) -> set[str]:
        known = set(patterns.values())
        earlier = {aims.aim_of(each, known) for each in ones}
        return {patterns[each] for each in others if patterns[each] in earlier}

    found: dict[Site, Collection[str]] = {}
    if len({*groups.values()}) > 1:
        committing = in_both(groups, first.committing, second.committing)
        found |= dict.fromkeys(aims.OF_GROUPS, committing)
        found |= dict.fromkeys(aims.OF_MEMBERS, committing - memberless)
    if len({*producers.values()}) > 1:
        found |= dict.fromkeys(aims.OF_PRODUCERS, in_both(producers, first.producers, producers))
    topics = first.acknowledged_topics & second.acknowledged_topics & profile.writes
    if len(topics) > 1 and any(len(each) > 1 for each in found.values()):
        found[Site.WRITE] = {*aims.patterns_of(topics).values()}
    return replace(
        profile,
        groups=tuple(sorted({*groups.values()})),
        memberless_groups=frozenset(memberless),
        producers=tuple(sorted({*producers.values()})),
        aims={site: tuple(sorted(each)[: aims.AIMS_MAX]) for site, each in found.items() if each},
    )


def topology_of(live: LiveSystem, page: Page) -> Topology:
    """Return the topics and calls that connect the services, and who wrote each output record.

    `page` holds the output records of the first run without faults.
    """
    if not live.system.options.named_services:
        return Topology()
    services, writes = {}, dict[tuple[str, int], Write]()
    for service in live.services:
        steps, profile = service.log.steps(), live.profile_of(service)
        callees = service.options.callees
        calls = {}
        for link in callees:
            made = (each for each in steps if isinstance(each, Called) and each.link.name == link)
            counts = Counter(mark for each in made for mark in each.marks)
            calls[link] = median_high(counts.values()) if counts else 1
        services[service.name] = Connections(profile.reads, profile.writes, callees, calls)
        for each in (e for e in reversed(steps) if isinstance(e, Wrote)):
            writes |= {(each.where[0], m): Write(each.sent_s, service.name) for m in each.marks}
    keys = {each: (each.source, mark_of(each.key, each.value)) for each in page.records}
    return Topology(services, {each: writes[key] for each, key in keys.items() if key in writes})


def in_phase(phase: Phase, counts: Mapping[Callee, int]) -> dict[tuple[Phase, Callee], int]:
    return {(phase, callee): count for callee, count in counts.items()}
