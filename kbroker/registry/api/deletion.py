"""Deletes subjects and versions: first softly, which keeps their ids readable, then for good."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.registry.errors import Code, RegistryError
from kbroker.registry.schema import LATEST
from kbroker.registry.state import CONFIG, MODE, setting_record, writer_record

if TYPE_CHECKING:
    from kbroker.registry.state import Version

    from .call import Call


def delete_subject(call: Call) -> list[int]:
    versions = call.state.existing_versions(call.subject, deleted=True)
    what = f"Subject '{call.subject}'"
    return _delete(call, versions, what, Code.SUBJECT_SOFT_DELETED, Code.SUBJECT_NOT_SOFT_DELETED)


def delete_version(call: Call) -> int:
    deleted = call.version != LATEST or call.flag("permanent")
    version = call.state.version(call.subject, call.version, deleted=deleted)
    what = f"Version {version.number} of subject '{call.subject}'"
    _delete(call, [version], what, Code.VERSION_SOFT_DELETED, Code.VERSION_NOT_SOFT_DELETED)
    return version.number


def _delete(
    call: Call, versions: list[Version], what: str, if_deleted: Code, if_live: Code
) -> list[int]:
    call.check_writable()
    state, is_permanent = call.state, call.flag("permanent")
    live = [each for each in versions if not each.is_deleted]
    if is_permanent and live:
        raise RegistryError(if_live, f"{what} must be soft deleted first.")
    if not is_permanent and not live:
        raise RegistryError(if_deleted, f"{what} was soft deleted. Set permanent=true.")
    # A soft-deleted schema still decodes records, for which it needs its references.
    if referrers := state.referrers(versions, deleted=is_permanent):
        message = f"{what} is referenced by version {referrers[0].number} of "
        raise RegistryError(Code.REFERENCE_EXISTS, f"{message}'{referrers[0].subject}'.")
    if is_permanent:
        call.records.append(writer_record(state.writer, state.last_id))
        call.records += [(each.key(), None) for each in versions]
        return [each.number for each in versions]
    call.records += [each._replace(is_deleted=True).record() for each in live]
    if live == state.versions(call.subject):
        call.records += [setting_record(kind, call.subject, None) for kind in (CONFIG, MODE)]
    return [each.number for each in live]
