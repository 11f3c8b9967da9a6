"""Raft under random faults: acknowledged records survive, and the quorum recovers afterwards."""

import os

import pytest

from tests.kit.seeds import read_seed

from .mutants import MUTANTS, Mutant, storms_to_find
from .network import CONFIG
from .storm import storm

SEEDS = int(os.environ.get("KBROKER_RAFT_SEEDS", "60"))


@pytest.mark.slow
@pytest.mark.parametrize("tens", range(SEEDS // 10))
def test_acknowledged_records_survive_any_faults_and_all_logs_agree(tens: int) -> None:
    acknowledged, first = 0, read_seed("KBROKER_RAFT_SEED", 0) + 10 * tens
    for seed in range(first, first + 10):
        try:
            acknowledged += len(storm(seed).model.acknowledged)
        except AssertionError as error:
            raise AssertionError(f"seed {seed}: {error}") from error
    assert acknowledged > 10


def test_the_first_bootstrap_servers_rejoin_after_both_have_lost_their_disks():
    assert storm(771512).model.acknowledged


def test_acknowledged_records_survive_any_faults_without_pre_votes():
    config = CONFIG._replace(has_pre_vote=False, upgrades_kraft_version=False)
    first = read_seed("KBROKER_RAFT_SEED", 0)
    seeds = range(first, first + SEEDS // 6)
    assert sum(len(storm(seed, config=config).model.acknowledged) for seed in seeds) > 10


@pytest.mark.slow
@pytest.mark.parametrize("mutant", MUTANTS[:-1], ids=lambda mutant: mutant.name)
def test_the_randomized_simulation_detects_injected_raft_bugs(mutant: Mutant) -> None:
    """The last mutant is left out, because it needs more seeds."""
    assert storms_to_find(mutant, 100) is not None
