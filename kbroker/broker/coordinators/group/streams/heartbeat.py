"""The steps of one heartbeat of a member that joins a streams group or stays in it."""

from collections import ChainMap
from typing import TYPE_CHECKING, Final

from kbroker.broker.coordinators.group.modern import membership
from kbroker.broker.coordinators.group.modern.group import JOIN_EPOCH
from kbroker.broker.coordinators.group.modern.validation import invalid_request
from kbroker.broker.coordinators.group.records import WHOLE_GROUP
from kbroker.wire.messages.streams_group_heartbeat import (
    StreamsGroupHeartbeatResponse,
    StreamsGroupHeartbeatResponseTaskIds,
)

from .endpoints import list_endpoints
from .group import CURRENT, MEMBER, NO_PROGRESS, NO_TOPOLOGY_EPOCH, TOPOLOGY
from .members import NEW_MEMBER, needs_rebalance, updated_member, updated_progress
from .reconciliation import reconcile
from .settings import settings_of
from .status import StatusCode
from .targets import HEARTBEAT_TASKS_MAX, INITIAL_DELAY, LARGE_ASSIGNMENT, update_targets
from .tasks import Tasks, by_subtopology
from .topology import by_id, to_record
from .validation import check_owned_tasks

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.classic.join_rules import Client
    from kbroker.broker.coordinators.group.modern.change import Change
    from kbroker.broker.coordinators.group.modern.rules import ModernRules
    from kbroker.wire.messages.streams_group_heartbeat import Status, StreamsGroupHeartbeatRequest

    from .group import StreamsGroup
    from .layout import Layout

VERSION_WITH_TAG_STATUS: Final = 1


class Heartbeat:
    """Fills an open Change with the records and the response for one request."""

    def __init__(
        self,
        rules: ModernRules[StreamsGroup],
        change: Change[StreamsGroup],
        request: StreamsGroupHeartbeatRequest,
    ) -> None:
        self._rules, self._change, self._request = rules, change, request
        self._group = group = change.group
        self._member_id = request.member_id
        self._behaviour = rules.config.release.behaviour
        self._settings = settings_of(group.group_id, rules.config, rules.image)
        self._is_join = request.member_epoch == JOIN_EPOCH
        self._starts_delay = group.is_empty and self._settings.initial_delay_ms > 0
        self._owned = None if request.active_tasks is None else Tasks.of(request)
        self._status: list[Status] = []
        # State outside the log, which the group takes over once the records are written.
        self._progress = group.progress.get(self._member_id, NO_PROGRESS)
        self._shutdown_requester = group.shutdown_requester
        self._endpoints_epoch = group.endpoints_epoch

    def decide(self, client: Client) -> Layout:
        """Run all steps and return the group's layout. Raises RequestError to refuse."""
        group, request, member_id = self._group, self._request, self._member_id
        self._admit()
        known = group.members.get(member_id, NEW_MEMBER)
        member = updated_member(known, request, client)
        if member != known:
            self._change.write(MEMBER, member_id, member)
        self._accept_topology()
        layout = group.refresh_layout(self._rules.image)
        if layout.problem is None:
            check_owned_tasks(request, layout.task_counts)
        self._progress = updated_progress(self._progress, request)
        self._update_epoch(layout, has_member_changed=needs_rebalance(known, member))
        self._assign(layout)
        have_tasks_changed = self._reconcile()
        endpoint = member.user_endpoint
        if endpoint != known.user_endpoint or (endpoint and have_tasks_changed):
            self._endpoints_epoch += 1
        if request.shutdown_application and self._shutdown_requester is None:
            self._shutdown_requester = member_id
        self._report_conditions(layout, client.api_version)
        self._change.response = self._response(have_tasks_changed=have_tasks_changed)
        self._rules.extend_session(group, member_id, self._change.now)
        self._change.after_write(self._remember)
        return layout

    def _admit(self) -> None:
        group, member_id, instance_id = self._group, self._member_id, self._request.instance_id
        if not self._is_join:
            membership.check_member(group, member_id, instance_id)
            membership.check_epoch(
                group, member_id, self._request.member_epoch, self._owns_only_assigned
            )
            return
        self._rules.check_capacity(group, member_id, instance_id)
        if instance_id is not None and instance_id in group.static_members:
            membership.check_released(group, member_id, instance_id)
            predecessor = group.static_members[instance_id]
            membership.replace_member(self._change, predecessor, member_id)
            self._change.after_write(lambda: group.progress.pop(predecessor, None))
            if len(group.members) == 1:  # the whole application has restarted
                self._shutdown_requester = None

    def _owns_only_assigned(self) -> bool:
        owned, assigned = self._owned, Tasks.of(self._group.current(self._member_id))
        return owned is not None and owned.is_within(assigned) and not self._request.warmup_tasks

    def _accept_topology(self) -> None:
        """Store the first member's topology, and compare that of each later member with it."""
        group = self._group
        if self._request.topology is not None:
            sent, stored = to_record(self._request.topology), group.topology
            if not group.table(TOPOLOGY):
                self._change.write(TOPOLOGY, WHOLE_GROUP, sent)
            elif sent.epoch > stored.epoch or (
                sent.epoch == stored.epoch and by_id(sent) != by_id(stored)
            ):
                raise invalid_request("Topology updates are not supported yet.")
        own, latest = group.members[self._member_id].topology_epoch, group.topology.epoch
        if own < latest:
            self._report(
                StatusCode.STALE_TOPOLOGY,
                f"The member's topology epoch {own} is behind the group's topology epoch {latest}.",
            )

    def _update_epoch(self, layout: Layout, *, has_member_changed: bool) -> None:
        """Raise the group epoch if an input of the assignment has changed."""
        group = self._group
        validated_epoch = NO_TOPOLOGY_EPOCH if layout.problem else group.topology.epoch
        inputs = {
            "metadata_hash": group.layout_hash,
            "validated_topology_epoch": validated_epoch,
            "last_assignment_configs": self._settings.assignment_configs(),
        }
        if has_member_changed or inputs != {key: getattr(group.metadata, key) for key in inputs}:
            self._rules.write_epoch(self._change, group.epoch + 1, **inputs)

    def _assign(self, layout: Layout) -> None:
        group, rules = self._group, self._rules
        delayed = "Assignment delayed due to the configured"
        if self._starts_delay or rules.timers.is_set(group.group_id, WHOLE_GROUP, INITIAL_DELAY):
            self._report(StatusCode.ASSIGNMENT_DELAYED, f"{delayed} initial rebalance delay.")
        elif rules.is_assignment_due(group, self._change.now):
            if sum(layout.task_counts.values()) > HEARTBEAT_TASKS_MAX:
                self._change.after_write(self._assign_soon)
                self._report(StatusCode.ASSIGNMENT_DELAYED, "Assignment delayed due to its size.")
            else:
                progress = ChainMap({self._member_id: self._progress}, group.progress)
                update_targets(rules, self._change, layout, progress)
        elif group.assignment_epoch < group.epoch:
            self._report(StatusCode.ASSIGNMENT_DELAYED, f"{delayed} assignment interval.")

    def _assign_soon(self) -> None:
        now_ms = self._change.now.timer_ms
        self._rules.timers.set(self._group.group_id, WHOLE_GROUP, LARGE_ASSIGNMENT, now_ms)

    def _reconcile(self) -> bool:
        """Move the member towards its target. Return True if that changes its tasks."""
        group, member_id = self._group, self._member_id
        if group.is_reconciled(member_id):
            return False
        before = group.current(member_id)
        current = reconcile(group, member_id, self._owned, self._behaviour)
        if current != before:
            self._change.write(CURRENT, member_id, current)
        return Tasks.of(current) != Tasks.of(before)

    def _report(self, code: StatusCode, detail: str) -> None:
        self._status.append(code.with_detail(detail))

    def _report_conditions(self, layout: Layout, api_version: int) -> None:
        if layout.problem:
            self._report(*layout.problem)
        if self._shutdown_requester is not None:
            self._report(
                StatusCode.SHUTDOWN_APPLICATION,
                f"Streams group member {self._shutdown_requester} encountered a fatal error and "
                "requested a shutdown for the entire application.",
            )
        tags = {tag.key for tag in self._group.members[self._member_id].client_tags}
        missing = [key for key in self._settings.required_tags if key not in tags]
        if missing and api_version >= VERSION_WITH_TAG_STATUS:
            self._report(
                StatusCode.MISSING_CLIENT_TAGS,
                "Missing required client tags for rack-aware standby assignment: "
                f"[{', '.join(missing)}]. Configure them via 'client.tag.<tagKey>' in your Streams "
                "config.",
            )

    def _response(self, *, have_tasks_changed: bool) -> StreamsGroupHeartbeatResponse:
        group, rules, member_id = self._group, self._rules, self._member_id
        current = group.current(member_id)
        response = StreamsGroupHeartbeatResponse(
            member_id=member_id,
            member_epoch=current.member_epoch,
            heartbeat_interval_ms=self._interval_ms(),
            status=self._status,
        )
        if self._behaviour.tracks_task_offsets:
            response.task_offset_interval_ms = self._settings.task_offset_interval_ms
            response.acceptable_recovery_lag = self._settings.acceptable_recovery_lag
        # Kafka sends an assignment only once, so a lost response leaves tasks unprocessed there.
        has_missed_tasks = self._owned is not None and self._owned != Tasks.of(current)
        if self._is_join or have_tasks_changed or has_missed_tasks:
            active, standby = Tasks.of(current)
            response.active_tasks = by_subtopology(active, StreamsGroupHeartbeatResponseTaskIds)
            response.standby_tasks = by_subtopology(standby, StreamsGroupHeartbeatResponseTaskIds)
            response.warmup_tasks = []
        if self._request.endpoint_information_epoch != self._endpoints_epoch:
            response.partitions_by_user_endpoint = list_endpoints(group, member_id, rules.image)
        # A new group is built from its records, and therefore starts at endpoints epoch 0.
        if group.group_id in rules.modern.groups:
            response.endpoint_information_epoch = self._endpoints_epoch
        return response

    def _interval_ms(self) -> int:
        group_id, rules = self._group.group_id, self._rules
        interval_ms = rules.setting(group_id, "heartbeat_interval_ms")
        if all(each.status_code != StatusCode.MISSING_SOURCE_TOPICS for each in self._status):
            return interval_ms
        # Kafka Streams waits two intervals for the topics, so a short one ends the application.
        waiting_ms = rules.config.kbroker_streams_missing_topics_interval_ms
        return max(interval_ms, min(waiting_ms, rules.setting(group_id, "session_timeout_ms") // 2))

    def _remember(self) -> None:
        group, timers = self._group, self._rules.timers
        group.progress[self._member_id] = self._progress
        group.shutdown_requester = self._shutdown_requester
        group.endpoints_epoch = self._endpoints_epoch
        if self._starts_delay and not timers.is_set(group.group_id, WHOLE_GROUP, INITIAL_DELAY):
            due_ms = self._change.now.timer_ms + self._settings.initial_delay_ms
            timers.set(group.group_id, WHOLE_GROUP, INITIAL_DELAY, due_ms)
