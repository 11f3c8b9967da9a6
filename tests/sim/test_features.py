"""A seed draws its features independently, and they change nothing else that it draws."""

import pytest

from .faults.features import AGE, FULL_DISK, MISTAKES, RANDOM_TURNS
from .storms.long_storm import LongStorm


def test_the_seeds_draw_every_combination_of_features() -> None:
    drawn = {LongStorm(seed).with_drawn_features().features for seed in range(1, 10_001)}
    assert len(drawn) == 2 ** len((*LongStorm(1).possible_features, RANDOM_TURNS))


@pytest.mark.parametrize("feature", [FULL_DISK, AGE, MISTAKES])
def test_a_feature_adds_to_the_faults_that_the_seed_has_without_it(feature: str) -> None:
    faults, others = LongStorm(1, features=(feature,)).all_faults, LongStorm(1).all_faults
    assert faults[: len(others)] == others
    assert faults != others
