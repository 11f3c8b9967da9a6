"""Tracks how far all services of a system have fetched and committed their input."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kbroker.client.admin.groups import GroupDescription, GroupMember
    from kbroker.client.cluster import TopicPartition

    from .reading import Reading


class Readings:
    """The fetch and commit progress of all services together."""

    def __init__(self, by_service: Mapping[str, Reading]) -> None:
        self.by_service = by_service

    def __iter__(self) -> Iterator[Reading]:
        return iter(self.by_service.values())

    def set_groups(self, groups: list[GroupDescription]) -> None:
        for each in self:
            each.set_groups(groups)

    def note_end(self, where: TopicPartition, end_offset: int) -> None:
        for each in self:
            each.offsets.ends[where] = end_offset

    def note_seeded_end(self, where: TopicPartition, end_offset: int) -> None:
        for each in self:
            each.offsets.seeded_ends[where] = end_offset

    def add_input(self, where: TopicPartition) -> None:
        """Add an input partition to the services that read its topic, or to all if none does."""
        for reading in [each for each in self if where[0] in each.topics] or self:
            reading.add_input(where)

    @property
    def inputs(self) -> list[TopicPartition]:
        return list(dict.fromkeys(where for each in self for where in each.inputs))

    @property
    def input_ends(self) -> dict[TopicPartition, int]:
        return {where: end for each in self for where, end in each.input_ends.items()}

    @property
    def read_topics(self) -> set[str]:
        return {topic for each in self for topic in each.read_topics}

    @property
    def skipped_topics(self) -> set[str]:
        return {topic for each in self for topic in each.skips.topics}

    @property
    def members(self) -> list[GroupMember]:
        return [member for each in self for member in each.groups.members]

    @property
    def committed(self) -> dict[tuple[str, TopicPartition], int]:
        return {key: offset for each in self for key, offset in each.groups.committed.items()}

    @property
    def is_rebalancing(self) -> bool:
        return any(each.is_rebalancing for each in self)

    @property
    def is_reading(self) -> bool:
        return all(each.is_reading for each in self)

    @property
    def is_fetched(self) -> bool:
        return all(each.is_fetched for each in self)

    @property
    def is_drained(self) -> bool:
        return all(each.is_drained for each in self)

    def has_committed(self, ends: Mapping[TopicPartition, int]) -> bool:
        """Return True if every service that makes commits has committed up to these offsets."""
        waited = [each for each in self if each.commits] or self
        return all(each.has_committed(ends) for each in waited)

    @property
    def has_caught_up(self) -> bool:
        """True if all input is committed, including what the services have given each other."""
        is_alone = len(self.by_service) == 1
        return self.has_committed(self.input_ends) and (is_alone or self.is_drained)
