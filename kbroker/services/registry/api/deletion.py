"""Deletes contexts, subjects and versions. A soft delete keeps the ids readable."""

from typing import TYPE_CHECKING

from kbroker.services.registry.errors import Code, RegistryError
from kbroker.services.registry.schema import LATEST
from kbroker.services.registry.state import (
    CONFIG,
    MODE,
    context_record,
    setting_record,
    writer_record,
)
from kbroker.services.registry.subjects import DEFAULT_CONTEXT, context_of

if TYPE_CHECKING:
    from kbroker.services.registry.state import Version

    from .call import Call


def delete_subject(call: Call) -> list[int]:
    versions = call.state.existing_versions(call.subject, deleted=True)
    what = f"Subject '{call.subject}'"
    return _delete(call, versions, what, Code.SUBJECT_SOFT_DELETED, Code.SUBJECT_NOT_SOFT_DELETED)


def delete_version(call: Call) -> int:
    deleted = call.version != LATEST or call.flag("permanent")
    version = call.state.version(call.subject, call.version, deleted=deleted)
    what = f"Subject '{call.subject}' Version {version.number}"
    _delete(call, [version], what, Code.VERSION_SOFT_DELETED, Code.VERSION_NOT_SOFT_DELETED)
    return version.number


def delete_context(call: Call) -> None:
    if call.context == DEFAULT_CONTEXT:
        raise RegistryError(Code.NOT_PERMITTED, "The default context cannot be deleted.")
    if any(context_of(name) == call.context for name in call.state.subjects):
        message = f"The specified context ':{call.context}:' is not empty."
        raise RegistryError(Code.CONTEXT_NOT_EMPTY, message)
    call.records.append(context_record(call.context, exists=False))


def erase(call: Call, versions: list[Version]) -> None:
    """Delete versions permanently. Raises RegistryError if another refers to one of them."""
    # A soft-deleted schema still decodes records, for which it needs its references.
    _check_unreferenced(call, versions, deleted=True)
    call.records.append(writer_record(call.state.writer, call.state.last_ids))
    call.records += [(each.key(), None) for each in versions]


def _check_unreferenced(call: Call, versions: list[Version], *, deleted: bool) -> None:
    if referrers := call.state.referrers(versions, deleted=deleted):
        targets = {(each.subject, each.version) for each in referrers[0].resolvable().references}
        used = next(each for each in versions if (each.subject, each.number) in targets)
        key = f"{{magic=1,keytype=SCHEMA,subject={used.subject},version={used.number}}}"
        message = f"One or more references exist to the schema {key}."
        raise RegistryError(Code.REFERENCE_EXISTS, message)


def _delete(
    call: Call, versions: list[Version], what: str, if_deleted: Code, if_live: Code
) -> list[int]:
    call.check_writable()
    state, is_permanent = call.state, call.flag("permanent")
    live = [each for each in versions if not each.is_deleted]
    if is_permanent and live:
        raise RegistryError(
            if_live, f"{what} was not deleted first before being permanently deleted"
        )
    if not is_permanent and not live:
        raise RegistryError(
            if_deleted, f"{what} was soft deleted.Set permanent=true to delete permanently"
        )
    if is_permanent:
        erase(call, versions)
        if len(versions) == len(state.subjects[call.subject]):
            call.records += [setting_record(kind, call.subject, None) for kind in (CONFIG, MODE)]
        return [each.number for each in versions]
    _check_unreferenced(call, versions, deleted=False)
    call.records += [each._replace(is_deleted=True).record() for each in live]
    return [each.number for each in live]
