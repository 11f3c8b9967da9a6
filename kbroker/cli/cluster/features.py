"""`kbroker cluster features`: shows and changes the feature levels of the cluster."""

from typing import TYPE_CHECKING

from kbroker.cli.shared.options.arguments import add_action, add_actions
from kbroker.cli.shared.options.levels import named_level, parse_levels
from kbroker.cli.shared.remote import add_bootstrap, with_cluster
from kbroker.cli.shared.streams.output import FAINT, GOOD, Column, add_json, print_json, print_table
from kbroker.client.admin import cluster_state
from kbroker.common.inputs import UserError
from kbroker.common.releases.release import NEWEST, RELEASES
from kbroker.controller.features import KRAFT_VERSION, METADATA_VERSION
from kbroker.controller.releases import release_levels
from kbroker.wire.codes import UpgradeType
from kbroker.wire.messages.update_features import UpdateFeaturesRequest

if TYPE_CHECKING:
    import argparse
    from collections.abc import Mapping

    from kbroker.cli.shared.streams.output import Json
    from kbroker.client.cluster import Cluster
    from kbroker.wire.messages.api_versions import ApiVersionsResponse

_DESCRIBE_EPILOG = """\
Only the levels of `metadata.version` have names.

JSON:
  {"epoch", "features": [{"name", "level", "min_supported", "max_supported",
                          "level_name"}]}
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser, "feature_action")
    describe = add_action(
        actions,
        "describe",
        "show the supported levels and the levels in force",
        epilog=_DESCRIBE_EPILOG,
    )
    add_json(describe)
    for name, help_text in (
        ("upgrade", "raise the levels of features"),
        ("downgrade", "lower the levels of features"),
        ("disable", "turn features off"),
    ):
        if name == "disable":
            change = add_action(actions, name, help_text)
            change.add_argument(
                "levels", metavar="FEATURE", nargs="+", help="the features to turn off"
            )
        else:
            example = f"kbroker cluster features {name} metadata.version=4.2-IV1"
            change = add_action(actions, name, help_text, example)
            change.add_argument(
                "levels",
                metavar="FEATURE=LEVEL",
                nargs="*",
                help="LEVEL is a number; for metadata.version also the name of a level, such as "
                "4.3-IV0, or a release, such as 4.3",
            )
            change.add_argument(
                "--release-version",
                metavar="VERSION",
                help="set all features to their levels in this release of Kafka",
            )
        if name != "upgrade":
            change.add_argument(
                "--unsafe",
                action="store_true",
                help="allow the change even if metadata may be lost",
            )
        change.add_argument(
            "--validate-only",
            "--dry-run",
            action="store_true",
            help="only check whether the change is allowed, and change nothing",
        )
    for action in actions.choices.values():
        add_bootstrap(action)


def run(arguments: argparse.Namespace) -> None:
    action = arguments.feature_action
    if action == "describe":
        with_cluster(arguments, lambda cluster: _describe(cluster, arguments.json))
        return
    asked = _levels(arguments)
    way = UpgradeType.UPGRADE
    if action != "upgrade":
        way = UpgradeType.UNSAFE_DOWNGRADE if arguments.unsafe else UpgradeType.SAFE_DOWNGRADE

    async def update(cluster: Cluster) -> None:
        levels = asked
        if arguments.feature_action != "disable" and arguments.release_version is not None:
            levels = _changeable(asked, await cluster_state.api_versions(cluster))
        await cluster_state.update_features(
            cluster, levels, way, validate_only=arguments.validate_only
        )
        verb = "can be" if arguments.validate_only else "is"
        for name, level in levels.items():
            print(
                f"{name} {verb} {f'at level {_level_text(name, level)}' if level else 'off'} now."
            )

    with_cluster(arguments, update)


def _levels(arguments: argparse.Namespace) -> dict[str, int]:
    if arguments.feature_action == "disable":
        return dict.fromkeys(arguments.levels, 0)
    release: str | None = arguments.release_version
    if (release is None) == (not arguments.levels):
        raise UserError(
            f"{arguments.feature_action} requires either FEATURE=LEVEL or --release-version, "
            "but not both."
        )
    if release is not None:
        return release_levels(named_level(release, "--release-version", NEWEST), NEWEST)
    return parse_levels(arguments.levels, arguments.feature_action, NEWEST)


def _changeable(levels: Mapping[str, int], cluster: ApiVersionsResponse) -> dict[str, int]:
    """Leave out kraft.version and unknown features at level 0, for a cluster before Kafka 4.0."""
    update = UpdateFeaturesRequest.API_KEY
    if any(each.api_key == update and each.max_version >= 2 for each in cluster.api_keys):
        return dict(levels)
    return {name: level for name, level in levels.items() if level and name != KRAFT_VERSION}


def _level_name(feature: str, level: int) -> str | None:
    if feature != METADATA_VERSION:
        return None
    names = (each.metadata_level_names.get(level) for each in reversed([*RELEASES.values()]))
    return next(filter(None, names), None)


def _level_text(feature: str, level: int) -> str:
    name = _level_name(feature, level)
    return f"{level} ({name})" if name else str(level)


async def _describe(cluster: Cluster, as_json: bool) -> None:
    response = await cluster_state.api_versions(cluster)
    found = cluster_state.features(response)
    rows: list[dict[str, Json]] = [
        {
            "name": feature.name,
            "level": feature.level,
            "min_supported": feature.min_level,
            "max_supported": feature.max_level,
            "level_name": _level_name(feature.name, feature.level),
        }
        for feature in found
    ]
    if as_json:
        print_json({"epoch": response.finalized_features_epoch, "features": rows})
        return
    for row, (name, *levels) in zip(rows, found, strict=True):
        texts = [_level_text(name, level) for level in levels]
        row["min_supported"], row["max_supported"], row["level"] = texts
    columns = [
        Column("FEATURE", "name"),
        Column("LEVEL", "level", lambda level: FAINT if level == "0" else GOOD),
        Column("MIN", "min_supported"),
        Column("MAX", "max_supported"),
    ]
    print_table(columns, rows)
