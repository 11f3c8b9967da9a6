"""`kbroker topics load`: loads a seed into a running Kafka, whole or not at all."""

from contextlib import ExitStack
from typing import TYPE_CHECKING

import trio

from kbroker.cli.shared.remote import access_of, with_cluster
from kbroker.cli.shared.streams.progress import meter
from kbroker.client.record_json.forms import given_record
from kbroker.client.records.renumbering import Renumbering
from kbroker.common.inputs import TopicArgument, UserError
from kbroker.harness.control.entries import Transaction

from .checked_seed import Spool, check_seed
from .target import Target
from .transfer import new_names, print_stored, registry_of, warn

if TYPE_CHECKING:
    import argparse

    from kbroker.client.cluster import Cluster
    from kbroker.harness.control.seed import SeedReader
    from kbroker.services.registry.decoding import Decoder

    from .target import TargetTopic


def run(arguments: argparse.Namespace) -> None:
    with ExitStack() as stack:
        try:
            seed, spool = check_seed(arguments.file, stack)
        except UserError as error:
            raise UserError(f"{error} No record was stored.") from error
        if not (seed.topics or seed.schemas or spool.needs):
            raise UserError("The seed is empty.")
        with_cluster(arguments, lambda cluster: _load(cluster, arguments, seed, spool, stack))


async def _load(
    cluster: Cluster,
    arguments: argparse.Namespace,
    seed: SeedReader,
    spool: Spool,
    stack: ExitStack,
) -> None:
    names = new_names(arguments, {**seed.topics, **spool.needs})
    target = Target(cluster, access_of(arguments), warn, appends=arguments.append)
    for old, new in names.items():
        needed = spool.needs[old].partition_count if old in spool.needs else None
        _, count, configs = seed.topics.get(old, (old, None, {}))
        if count is not None and count < (needed or 0):
            raise UserError(f"Topic {old!r} has no partition {(needed or 0) - 1}: it has {count}.")
        may_expire = arguments.allow_expired or old in seed.may_be_expired
        target.add(TopicArgument(new, count, configs), needed, may_expire=may_expire)
    await target.check()

    renumberings: dict[str, Renumbering] = {}
    if seed.schemas:
        if (registry := registry_of(arguments)) is None:
            raise UserError("The seed has schemas. Name their registry with --registry-url URL.")
        try:
            spool, renumberings = await trio.to_thread.run_sync(
                _register, registry, seed, names, spool, stack, abandon_on_cancel=True
            )
        except UserError as error:
            raise UserError(f"{error} No record was stored.") from error
    topics = {old: target.topics[new] for old, new in names.items()}
    async with target.writing():
        for name, needs in spool.needs.items():
            await topics[name].admit(needs)
        await _send(cluster, spool, topics, renumberings)
    print_stored("Loaded", target, len(seed.schemas))


def _register(
    registry: Decoder, seed: SeedReader, names: dict[str, str], spool: Spool, stack: ExitStack
) -> tuple[Spool, dict[str, Renumbering]]:
    """Register the schemas. Return the records as bytes, and the ids still to replace in them."""
    from kbroker.services.registry.loading import RemoteRegistrar

    registrar = RemoteRegistrar(registry, names)
    for line in seed.schemas:
        registrar.add(line)
    if not spool.has_unencoded:
        return spool, {name: registrar.renumbering(each) for name, each in seed.schema_uses.items()}
    encoded = Spool(stack)
    for name, part in spool.parts():
        given = part.records if isinstance(part, Transaction) else map(given_record, part)
        records = list(registrar.encode(given, seed.schema_uses.get(name, {})))
        encoded.add(
            name, part._replace(records=records) if isinstance(part, Transaction) else [*records]
        )
    return encoded, {}


async def _send(
    cluster: Cluster,
    spool: Spool,
    topics: dict[str, TargetTopic],
    renumberings: dict[str, Renumbering],
) -> None:
    done, unchanged = 0, Renumbering({})
    size_bytes = sum(each.size_bytes for each in spool.needs.values())
    total = spool.record_count
    with meter("load", total, other_is_terminal=False) as progress:
        for name, part in spool.parts():
            records = part.records if isinstance(part, Transaction) else part
            if renumbering := renumberings.get(name, unchanged):
                records = renumbering.applied(records)
            if isinstance(part, Transaction):
                await _send_transaction(
                    cluster, topics[name], part._replace(records=list(map(given_record, records)))
                )
            else:
                await topics[name].write(records)
            done += len(records)
            progress.update(done, done, size_bytes * done // max(total, 1))


async def _send_transaction(cluster: Cluster, topic: TargetTopic, transaction: Transaction) -> None:
    from kbroker.harness.control.errors import ControlError
    from kbroker.harness.control.operations.writing import write_transaction

    try:
        await write_transaction(cluster, topic.name, transaction)
    except ControlError as error:
        raise UserError(str(error)) from error
    topic.other_count += len(transaction.records)
