"""A seed draws its features independently, and they change nothing else that it draws."""

from __future__ import annotations

from .faults.features import FULL_DISK, RANDOM_TURNS
from .storms.long_storm import LongStorm


def test_the_seeds_draw_every_combination_of_features() -> None:
    drawn = {LongStorm(seed).with_drawn_features().features for seed in range(1, 1001)}
    assert len(drawn) == 2 ** len((*LongStorm(1).possible_features, RANDOM_TURNS))


def test_a_full_disk_is_added_to_the_faults_that_the_seed_has_without_it() -> None:
    faults = LongStorm(1, features=(FULL_DISK,)).all_faults
    others = tuple(each for each in faults if each.kind != "full disk")
    assert others == LongStorm(1).all_faults
    assert others != faults
