"""`kafka-acls`: adds, lists and removes ACLs."""

import sys
from typing import TYPE_CHECKING, NamedTuple

from kbroker.cli.acls import RESOURCE_OPTIONS, ROLES
from kbroker.client.admin.acls import create_acls, delete_acls, list_acls
from kbroker.common.inputs import UserError
from kbroker.common.security.acl import (
    CLUSTER_NAME,
    WILDCARD,
    Acl,
    AclOperation,
    AclResource,
    PatternType,
    Permission,
)
from kbroker.wire.messages.delete_acls import DeleteAclsFilter

from .options import UNSUPPORTED, Syntax, parse
from .session import admin_target, reason_of, with_cluster

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from kbroker.client.cluster import Cluster

    from .options import Options

SYNTAX = Syntax(
    "kafka-acls",
    flags="add remove list cluster producer consumer idempotent force",
    values="bootstrap-server topic group transactional-id delegation-token user-principal "
    "resource-pattern-type operation allow-principal deny-principal allow-host deny-host",
    optional="command-config principal",
    unsupported={
        **UNSUPPORTED,
        **dict.fromkeys(("authorizer", "authorizer-properties"), "Use --bootstrap-server."),
    },
)
# Every resource also has ALL.
OPERATIONS_OF = {
    AclResource.TOPIC: "READ WRITE CREATE DESCRIBE DELETE ALTER DESCRIBE_CONFIGS ALTER_CONFIGS",
    AclResource.GROUP: "READ DESCRIBE DELETE DESCRIBE_CONFIGS ALTER_CONFIGS",
    AclResource.CLUSTER: "CREATE CLUSTER_ACTION DESCRIBE_CONFIGS ALTER_CONFIGS IDEMPOTENT_WRITE "
    "ALTER DESCRIBE",
    AclResource.TRANSACTIONAL_ID: "DESCRIBE WRITE TWO_PHASE_COMMIT",
    AclResource.DELEGATION_TOKEN: "DESCRIBE",
    AclResource.USER: "CREATE_TOKENS DESCRIBE_TOKENS",
}


class Pattern(NamedTuple):
    """Resources, or a filter for them. The fields are the first three of an Acl."""

    resource_type: int
    name: str
    pattern_type: int

    def __str__(self) -> str:
        return (
            f"ResourcePattern(resourceType={AclResource(self.resource_type).name}, "
            f"name={self.name}, patternType={PatternType(self.pattern_type).name})"
        )


class Entry(NamedTuple):
    """The other fields of an Acl."""

    principal: str
    host: str
    operation: int
    permission: int

    def __str__(self) -> str:
        return (
            f"(principal={self.principal}, host={self.host}, "
            f"operation={AclOperation(self.operation).name}, "
            f"permissionType={Permission(self.permission).name})"
        )


def run(words: Sequence[str]) -> int:
    options = parse(SYNTAX, words)
    action = options.one_of("list", "add", "remove")
    _check(options)
    target, patterns = admin_target(options), _patterns(options)
    wanted = {} if action == "list" else _wanted(options, patterns)
    if action == "add":
        if any(each.pattern_type in (PatternType.ANY, PatternType.MATCH) for each in patterns):
            raise UserError("--resource-pattern-type must be literal or prefixed when adding ACLs.")
        if not all(wanted.values()):
            raise UserError(
                "You must specify one of: --allow-principal, --deny-principal when trying to add "
                "ACLs."
            )
    try:
        if action == "list":
            principals = _principals(options, "principal")
            with_cluster(target, lambda cluster: _list(cluster, patterns, principals))
        elif action == "add":
            with_cluster(target, lambda cluster: _add(cluster, wanted))
        else:
            filters = _removals(wanted, "force" in options)
            with_cluster(target, lambda cluster: delete_acls(cluster, filters))
    except UserError as error:
        print(f"Error while executing ACL command: {reason_of(error)}")
        return 1
    return 0


def _check(options: Options) -> None:
    entries = ("allow-principal", "deny-principal", "allow-host", "deny-host")
    options.exclude("list", *ROLES, *entries)
    options.exclude("principal", "add", "remove")
    for role in options.among(*ROLES):
        options.exclude(role, "operation", "deny-principal", "deny-host")
        if "topic" not in options:
            raise UserError(f"With --{role} you must specify a --topic")
    if "idempotent" in options and "producer" not in options:
        raise UserError("The --idempotent option is only available if --producer is set")
    if "consumer" in options and "group" not in options:
        raise UserError("With --consumer you must specify a --group")
    if "producer" not in options:
        options.exclude("consumer", "cluster", "transactional-id")


def _patterns(options: Options) -> list[Pattern]:
    text = options.get("resource-pattern-type") or "literal"
    pattern_type = PatternType.__members__.get(text.upper())
    if not pattern_type:
        raise UserError(f"Unknown resource-pattern-type: {text}")
    patterns = [
        Pattern(resource, name.strip(), pattern_type)
        for resource, option in RESOURCE_OPTIONS.items()
        for name in options.all(option.removeprefix("--"))
    ]
    if "idempotent" in options or ("cluster" in options and pattern_type is PatternType.LITERAL):
        patterns.append(Pattern(AclResource.CLUSTER, CLUSTER_NAME, PatternType.LITERAL))
    return list(dict.fromkeys(patterns))


def _wanted(options: Options, patterns: Sequence[Pattern]) -> dict[Pattern, list[Entry]]:
    """Return the entries to add to each resource, or to remove from it."""
    if not patterns:
        raise UserError(
            "You must provide at least one resource: --topic <topic> or --cluster or --group "
            "<group> or --delegation-token <Delegation Token ID>"
        )
    wanted = {}
    for pattern in patterns:
        resource = AclResource(pattern.resource_type)
        if operations := _operations(options, resource):
            wanted[pattern] = sorted(
                {
                    Entry(principal, host.strip(), operation, permission)
                    for word, permission in (("allow", Permission.ALLOW), ("deny", Permission.DENY))
                    for principal in _principals(options, f"{word}-principal")
                    for host in options.all(f"{word}-host") or [WILDCARD]
                    for operation in operations
                }
            )
    return wanted


def _operations(options: Options, resource: AclResource) -> list[AclOperation]:
    if roles := options.among(*ROLES):
        if resource is AclResource.CLUSTER and "idempotent" in options:
            return [AclOperation.IDEMPOTENT_WRITE]
        return [operation for role in roles for operation in ROLES[role].get(resource, ())]
    names = ["ALL", *OPERATIONS_OF[resource].split()]
    known = {name.replace("_", ""): AclOperation[name] for name in names}
    try:
        return [known[text.strip().upper()] for text in options.all("operation") or ["all"]]
    except KeyError:
        raise UserError(
            f"ResourceType {resource.name} only supports operations [{', '.join(names)}]"
        ) from None


def _principals(options: Options, name: str) -> list[str]:
    principals = list(dict.fromkeys(each.strip() for each in options.all(name)))
    for each in principals:
        if ":" not in each:
            raise UserError(
                f"expected a string in format principalType:principalName but got {each}"
            )
    return principals


async def _add(cluster: Cluster, wanted: Mapping[Pattern, Sequence[Entry]]) -> None:
    for pattern, entries in wanted.items():
        existing = await list_acls(cluster, _filter(pattern))
        new = []
        for entry in entries:
            if Acl._make((*pattern, *entry)) in existing:
                print(f"Acl (pattern={pattern}, entry={entry}) already exists.")
            else:
                new.append(entry)
        if new:
            print(f"Adding ACLs for resource `{pattern}`: \n {_lines(new)}\n")
            await create_acls(cluster, [Acl._make((*pattern, *entry)) for entry in new])


async def _list(cluster: Cluster, patterns: Sequence[Pattern], principals: Sequence[str]) -> None:
    filters = [_filter(each) for each in patterns] or [_filter(None)]
    acls = sorted({acl for each in filters for acl in await list_acls(cluster, each)})
    if not principals:
        _print_acls(acls)
    for principal in principals:
        print(f"ACLs for principal `{principal}`")
        _print_acls(acl for acl in acls if acl.principal == principal)


def _print_acls(acls: Iterable[Acl]) -> None:
    by_pattern: dict[Pattern, list[Entry]] = {}
    for acl in acls:
        by_pattern.setdefault(Pattern(*acl[:3]), []).append(Entry(*acl[3:]))
    for pattern, entries in by_pattern.items():
        print(f"Current ACLs for resource `{pattern}`:\n{_lines(entries)}\n")


def _removals(wanted: Mapping[Pattern, Sequence[Entry]], is_forced: bool) -> list[DeleteAclsFilter]:
    """Return the filters that the user confirms. No entries means all ACLs of the resource."""
    filters = []
    for pattern, entries in wanted.items():
        what = f"remove ACLs: \n {_lines(entries)}\n from" if entries else "delete all ACLs for"
        if is_forced or _confirms(f"Are you sure you want to {what} resource filter `{pattern}`?"):
            filters += [_filter(pattern, entry) for entry in entries] or [_filter(pattern)]
    return filters


def _confirms(question: str) -> bool:
    print(f"{question} (y/n)", flush=True)
    answer = sys.stdin.readline()
    if not answer:
        raise UserError("There is no answer on standard input. Use --force.")
    return answer.strip().lower() == "y"


def _filter(pattern: Pattern | None, entry: Entry | None = None) -> DeleteAclsFilter:
    """Return the filter for these, where None selects any."""
    resource_type, name, pattern_type = pattern or (AclResource.ANY, None, PatternType.ANY)
    principal, host, operation, permission = entry or (None, None, AclOperation.ANY, Permission.ANY)
    return DeleteAclsFilter(
        resource_type_filter=resource_type,
        resource_name_filter=name,
        pattern_type_filter=pattern_type,
        principal_filter=principal,
        host_filter=host,
        operation=operation,
        permission_type=permission,
    )


def _lines(entries: Iterable[Entry]) -> str:
    return "\n".join(f"\t{entry}" for entry in entries)
