"""`kbroker acls`: lists, adds and removes ACLs."""

import argparse
from typing import TYPE_CHECKING, Any, Final

from kbroker.cli.shared.options.arguments import add_action, add_actions
from kbroker.cli.shared.remote import add_bootstrap, with_cluster
from kbroker.cli.shared.streams.output import BAD, Column, Json, add_json, print_json, print_table
from kbroker.client.admin.acls import (
    AUTHORIZER_ADVICE,
    acl_fields,
    checked_host,
    code_text,
    create_acls,
    delete_acls,
    list_acls,
    principal_of,
    spellings_of,
)
from kbroker.client.errors import BrokerError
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
from kbroker.common.text import count_text
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_acls import DeleteAclsFilter

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from kbroker.client.cluster import Cluster

RESOURCE_OPTIONS: Final = {
    AclResource.TOPIC: "--topic",
    AclResource.GROUP: "--group",
    AclResource.TRANSACTIONAL_ID: "--transactional-id",
    AclResource.DELEGATION_TOKEN: "--delegation-token",
    AclResource.USER: "--user-principal",
}
# What --producer and --consumer stand for, as in kafka-acls.
ROLES: Final[Mapping[str, Mapping[AclResource, Sequence[AclOperation]]]] = {
    "producer": {
        AclResource.TOPIC: (AclOperation.WRITE, AclOperation.DESCRIBE, AclOperation.CREATE),
        AclResource.TRANSACTIONAL_ID: (AclOperation.WRITE, AclOperation.DESCRIBE),
    },
    "consumer": {
        AclResource.TOPIC: (AclOperation.READ, AclOperation.DESCRIBE),
        AclResource.GROUP: (AclOperation.READ,),
    },
}
COLUMNS: Final = (
    Column("RESOURCE", "resource_type"),
    Column("NAME", "resource_name"),
    Column("PATTERN", "pattern_type"),
    Column("PRINCIPAL", "principal"),
    Column("HOST", "host"),
    Column("OPERATION", "operation"),
    Column("PERMISSION", "permission", lambda value: BAD if value == "deny" else ""),
)

_EPILOG = """\
`list` and `remove` select the ACLs that match all given options. `remove` takes names literally
unless you add --prefixed. See docs/security.md#managing-acls for examples.

JSON of each action:
  [{"resource_type", "resource_name", "pattern_type", "principal", "host",
    "operation", "permission"}]
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    actions = add_actions(parser)
    listing = add_action(
        actions,
        "list",
        "list ACLs; for a resource, all that apply to it",
        "kbroker acls list --topic orders",
    )
    add = add_action(
        actions,
        "add",
        "allow or deny operations",
        "kbroker acls add --principal alice --consumer --topic orders --group billing",
    )
    remove = add_action(
        actions,
        "remove",
        "remove the ACLs that match all of the options",
        "kbroker acls remove --principal alice --topic orders",
    )
    for action in (listing, add, remove):
        _add_selection(action, is_filter=action is not add)
        add_json(action)
        add_bootstrap(action)
    remove.add_argument("--dry-run", action="store_true", help="only show what would be removed")


def _add_selection(parser: argparse.ArgumentParser, *, is_filter: bool) -> None:
    def repeated(option: str, text: str, **more: Any) -> None:
        parser.add_argument(
            option, action="append", default=[], help=f"{text}; can be repeated", **more
        )

    repeated(
        "--principal",
        "a user's name or TYPE:NAME; * is every user",
        type=_name if is_filter else _as_type(principal_of),
        required=not is_filter,
    )
    for resource, option in RESOURCE_OPTIONS.items():
        noun = option[2:].replace("-", " ")
        repeated(option, f"a {noun}, or * for all", metavar="NAME", dest=resource.name, type=_name)
    parser.add_argument("--cluster", action="store_true", help="the cluster itself")
    parser.add_argument("--prefixed", action="store_true", help="take the names as prefixes")
    repeated("--operation", "such as read, write, describe or all", type=_operation)
    parser.add_argument(
        "--producer",
        action="store_true",
        help="the operations of a producer on --topic and --transactional-id",
    )
    parser.add_argument(
        "--consumer",
        action="store_true",
        help="the operations of a consumer on --topic and --group",
    )
    repeated(
        "--host",
        "the client's IP address or a CIDR range (default: any)",
        type=_name if is_filter else _as_type(checked_host),
    )
    permission = parser.add_mutually_exclusive_group()
    for each in (Permission.ALLOW, Permission.DENY):
        text = (
            f"only ACLs that {code_text(each)}"
            if is_filter
            else f"{code_text(each)} the operations"
        )
        permission.add_argument(
            f"--{code_text(each)}", dest="permission", action="store_const", const=each, help=text
        )
    parser.set_defaults(permission=Permission.ANY if is_filter else Permission.ALLOW)


def run(arguments: argparse.Namespace) -> int:
    try:
        _perform(arguments)
    except UserError as error:
        cause = error.__cause__
        if isinstance(cause, BrokerError) and cause.code is ErrorCode.SECURITY_DISABLED:
            raise UserError(f"{error} {AUTHORIZER_ADVICE}") from cause
        raise
    return 0


def _perform(arguments: argparse.Namespace) -> None:
    if arguments.action == "add":
        acls = _new_acls(arguments)
        with_cluster(arguments, lambda cluster: create_acls(cluster, acls))
        _show(acls, arguments, "Added")
    elif arguments.action == "list":
        filters = _filters(arguments, PatternType.MATCH)
        _show(with_cluster(arguments, lambda cluster: _list(cluster, filters)), arguments, None)
    else:
        if not (arguments.principal or _resources(arguments)):
            raise UserError("Name a --principal or a resource, such as --topic orders.")
        filters = _filters(arguments, PatternType.LITERAL)
        task, verb = (_list, "Would remove") if arguments.dry_run else (delete_acls, "Removed")
        _show(with_cluster(arguments, lambda cluster: task(cluster, filters)), arguments, verb)


async def _list(cluster: Cluster, filters: list[DeleteAclsFilter]) -> list[Acl]:
    return [acl for wanted in filters for acl in await list_acls(cluster, wanted)]


def _new_acls(arguments: argparse.Namespace) -> list[Acl]:
    resources = _resources(arguments)
    if not resources:
        raise UserError("Name a resource, such as --topic orders or --cluster.")
    if not (arguments.operation or arguments.producer or arguments.consumer):
        raise UserError("Name an --operation, or use --producer or --consumer.")
    if arguments.consumer and not (arguments.TOPIC and arguments.GROUP):
        raise UserError("--consumer needs a --topic and a --group.")
    return [
        Acl(
            resource,
            name,
            _pattern(arguments, resource, PatternType.LITERAL),
            principal,
            host,
            operation,
            arguments.permission,
        )
        for resource, name in resources
        for operation in _operations(arguments, resource)
        for principal in arguments.principal
        for host in arguments.host or [WILDCARD]
    ]


def _filters(arguments: argparse.Namespace, pattern: PatternType) -> list[DeleteAclsFilter]:
    """Build filters that select anything where an option is absent. `pattern` is for names."""
    resources: Sequence[tuple[AclResource, str | None]] = _resources(arguments)
    principals: list[str | None] = [e for name in arguments.principal for e in spellings_of(name)]
    return [
        DeleteAclsFilter(
            resource_type_filter=resource,
            resource_name_filter=name,
            pattern_type_filter=_pattern(arguments, resource, pattern if name else PatternType.ANY),
            principal_filter=principal,
            host_filter=host,
            operation=operation,
            permission_type=arguments.permission,
        )
        for resource, name in resources or [(AclResource.ANY, None)]
        for operation in _operations(arguments, resource) or [AclOperation.ANY]
        for principal in principals or [None]
        for host in arguments.host or [None]
    ]


def _resources(arguments: argparse.Namespace) -> list[tuple[AclResource, str]]:
    named = [(kind, name) for kind in RESOURCE_OPTIONS for name in getattr(arguments, kind.name)]
    return [*named, (AclResource.CLUSTER, CLUSTER_NAME)] if arguments.cluster else named


def _pattern(
    arguments: argparse.Namespace, resource: AclResource, otherwise: PatternType
) -> PatternType:
    is_prefix = arguments.prefixed and resource is not AclResource.CLUSTER
    return PatternType.PREFIXED if is_prefix else otherwise


def _operations(arguments: argparse.Namespace, resource: AclResource) -> list[AclOperation]:
    """Return the chosen operations. Raises UserError if a role has none for the resource."""
    roles = [role for role in ROLES if getattr(arguments, role)]
    found = [*arguments.operation, *(op for role in roles for op in ROLES[role].get(resource, ()))]
    if roles and not found:
        options = " and ".join(RESOURCE_OPTIONS[each] for each in ROLES[roles[0]])
        raise UserError(f"--{roles[0]} applies only to {options}.")
    return found


def _show(acls: list[Acl], arguments: argparse.Namespace, verb: str | None) -> None:
    rows: list[dict[str, Json]] = [{**acl_fields(acl)} for acl in sorted(set(acls))]
    if arguments.json:
        print_json(rows)
        return
    if verb is not None:
        print(f"{verb} {count_text(len(rows), 'ACL')}.")
    if rows or verb is None:
        print_table(COLUMNS, rows)


def _name(text: str) -> str:
    if not text:
        raise argparse.ArgumentTypeError("the name is empty")
    return text


def _as_type(parse: Callable[[str], str]) -> Callable[[str], str]:
    """Keep the message of a ValueError, which argparse would replace."""

    def parse_argument(text: str) -> str:
        try:
            return parse(text)
        except ValueError as error:
            raise argparse.ArgumentTypeError(str(error)) from None

    return parse_argument


def _operation(text: str) -> AclOperation:
    """Parse describe-configs, DescribeConfigs or DESCRIBE_CONFIGS."""
    known = [each for each in AclOperation if each >= AclOperation.ALL]
    for each in known:
        if each.name.replace("_", "") == text.upper().replace("_", "").replace("-", ""):
            return each
    raise argparse.ArgumentTypeError(f"{text!r} is not one of {', '.join(map(code_text, known))}")
