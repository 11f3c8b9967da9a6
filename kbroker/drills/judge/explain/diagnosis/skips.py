"""Names the mistake by which a consumer has resumed beyond records that it never handled."""

from typing import TYPE_CHECKING, Final

from .mistakes import UNKNOWN, Mistake, failed_offset_fetch, fix_for, fix_of_no_commits, new_group

if TYPE_CHECKING:
    from kbroker.drills.faults.events import Skipped
    from kbroker.drills.judge.attribute.evidence import Evidence

_OUT_OF_RANGE: Final = ("Fetch", "OFFSET_OUT_OF_RANGE")


def why_skipped(evidence: Evidence, skip: Skipped) -> Mistake | None:
    """Return why a consumer went to the end of a partition, or None if that skipped no input."""
    earliest = fix_for(evidence, "earliest")
    # Some clients compare their offset with the log's themselves, and get no error.
    if _OUT_OF_RANGE in evidence.service.errors or skip.committed == "out of range":
        return Mistake(
            "latest-after-out-of-range",
            "When its offset is out of range, the service resumes at the end "
            "(auto.offset.reset=latest), and skips records that are still there.",
            earliest,
        )
    if not evidence.service.has_skipped:
        return None
    if evidence.service.has_new_group:
        return new_group("skips", "so it skips the records that were waiting")
    if evidence.has_ignored_offsets:
        return failed_offset_fetch("end", "at the end, and skips the unfinished records")
    if skip.committed == "valid" and evidence.trace.is_shared:
        return UNKNOWN  # the offset may be that of another group
    if skip.committed == "valid" or (skip.committed == "unasked" and evidence.profile.commits_all):
        return Mistake(
            "latest-despite-commits",
            "The service commits offsets, but does not resume at them. It starts at the end of its "
            "partitions, and skips the unfinished records.",
            "resume at the group's committed offsets, in place of a start mode of latest or a seek "
            f"to the end. Also {earliest}",
        )
    if evidence.never_commits:
        return Mistake(
            "latest-without-commits",
            "Kafka gets no commits from the service, which starts at the end of its partitions. So "
            "it skips the records that it had in hand, and those that came while it was down.",
            f"{earliest}, and {fix_of_no_commits(evidence)}",
        )
    assert skip.committed in ("none", "unasked")
    return Mistake(
        "latest-without-offset",
        "In a partition without a committed offset, the service resumes at the end "
        "(auto.offset.reset=latest), and skips the unfinished records.",
        f"{earliest}, or commit the position when a partition is assigned",
    )
