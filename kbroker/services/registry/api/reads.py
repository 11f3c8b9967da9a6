"""Lists and gets subjects, versions and schemas."""

from typing import TYPE_CHECKING

import kbroker
from kbroker.services.registry.contracts import property_of
from kbroker.services.registry.errors import Code, RegistryError
from kbroker.services.registry.schema import LATEST
from kbroker.services.registry.subjects import ALL_CONTEXTS, in_context, split_subject

from .tolerance import CONFLUENT_VERSION

if TYPE_CHECKING:
    from kbroker.services.registry.schema import Fields
    from kbroker.services.registry.state import Version

    from .call import Call


def list_subjects(call: Call) -> list[str]:
    names = [name for name in _subjects(call, ALL_CONTEXTS) if _versions(call, name)]
    if call.flag("deletedOnly"):
        names = [name for name in names if not call.state.versions(name)]
    return call.page(names)


def list_versions(call: Call) -> list[int]:
    deleted = call.flag("deleted") or call.flag("deletedOnly")
    call.state.existing_versions(call.subject, deleted=deleted)
    return call.page([each.number for each in _versions(call, call.subject)])


def list_schemas(call: Call) -> list[Fields]:
    first = -1 if call.flag("latestOnly") else 0
    found = [each for name in _subjects(call, "") for each in _versions(call, name)[first:]]
    return list(map(call.version_fields, call.page(found)))


def list_contexts(call: Call) -> list[str]:
    prefix = call.query.get("contextPrefix", "")
    return call.page([each for each in sorted(call.state.contexts) if each.startswith(prefix)])


def get_version(call: Call) -> Fields:
    deleted = call.flag("deleted")
    for subject in call.subject_in_each_context():
        for each in reversed(call.state.versions(subject, deleted=deleted)):
            if call.version in (LATEST, each.number):
                return call.version_fields(each)
    return call.version_fields(call.state.version(call.subject, call.version, deleted=deleted))


def get_latest_with_metadata(call: Call) -> Fields:
    wanted = list(zip(call.query.getlist("key"), call.query.getlist("value"), strict=False))
    for each in reversed(call.state.existing_versions(call.subject, deleted=call.flag("deleted"))):
        metadata = each.schema.metadata
        if metadata is not None and all(property_of(metadata, k) == v for k, v in wanted):
            return call.version_fields(each)
    raise RegistryError(Code.SCHEMA_NOT_FOUND, "Schema not found")


def list_referrers(call: Call) -> list[int]:
    deleted = call.version != LATEST or call.flag("deleted")
    version = call.state.version(call.subject, call.version, deleted=deleted)
    return call.page(sorted({each.id for each in call.state.referrers([version])}))


def get_schema(call: Call) -> Fields:
    version = call.uses_of_id()[0]
    fields = call.version_fields(version)
    del fields["id"]
    if call.flag("fetchMaxId"):
        fields["maxId"] = call.state.last_ids[version.context]
    return fields


def get_schema_by_guid(call: Call) -> Fields:
    fields = call.version_fields(call.state.using(call.path["guid"].lower())[0])
    del fields["id"]
    return fields


def list_ids_of_guid(call: Call) -> list[Fields]:
    found = {(each.context, each.id) for each in call.state.using(call.path["guid"].lower())}
    return [{"context": context, "id": number} for context, number in sorted(found)]


def get_cluster_ids(call: Call) -> Fields:
    ids = {"kafka-cluster": call.state.cluster_id, "schema-registry-cluster": "schema-registry"}
    return {"scope": {"path": [], "clusters": ids}, "id": ""}


def get_server_version(_: Call) -> Fields:
    return {"version": CONFLUENT_VERSION, "commitId": f"kbroker-{kbroker.__version__}"}


def list_subjects_of_id(call: Call) -> list[str]:
    return call.page(sorted({each.subject for each in _uses(call)}))


def list_versions_of_id(call: Call) -> list[Fields]:
    return call.page([each.place() for each in _uses(call)])


def _subjects(call: Call, default_prefix: str) -> list[str]:
    given = call.query.get("subjectPrefix", "" if "context" in call.path else default_prefix)
    names = [(split_subject(name), name) for name in sorted(call.state.subjects)]
    if given.startswith(ALL_CONTEXTS):
        prefix = given.removeprefix(ALL_CONTEXTS)
        return [name for (_, rest), name in names if rest.startswith(prefix)]
    wanted, prefix = split_subject(in_context(call.context, given))
    return [name for (own, rest), name in names if own == wanted and rest.startswith(prefix)]


def _versions(call: Call, subject: str) -> list[Version]:
    if call.flag("deletedOnly"):
        return [each for each in call.state.versions(subject, deleted=True) if each.is_deleted]
    return call.state.versions(subject, deleted=call.flag("deleted"))


def _uses(call: Call) -> list[Version]:
    uses = call.uses_of_id()
    return sorted(each for each in uses if call.flag("deleted") or not each.is_deleted)
