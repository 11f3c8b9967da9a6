import pytest

from kbroker.drills.faults.aims import fitting, patterns_of, producer_patterns

UUID = "0b9f6c1e-abcd-4c58-9d55-1f2e3a4b5c6d"


@pytest.mark.parametrize(
    ("names", "patterns"),
    [
        (["billing", "audit.v2"], ["billing", "audit.v*"]),
        ([f"audit-{UUID}", "billing-x7f3k9"], ["audit-*", "billing-*"]),
        (["worker-1-job3", "worker-2-job3"], ["worker-1-job*", "worker-2-job*"]),
        (["s3sink", "s3audit", "other"], ["s3sink", "s3audit", "other"]),
        (["a+b, c:d"], ["a*b*c*d"]),
    ],
)
def test_the_pattern_for_a_name_replaces_its_random_parts_and_keeps_what_identifies_it(
    names, patterns
):
    assert patterns_of(names) == dict(zip(names, patterns, strict=True))


def test_numbered_producers_are_one_pool_unless_they_write_other_topics():
    assert {*producer_patterns({"tx-0": {"a"}, "tx-1": {"a", "b"}}).values()} == {"tx-*"}
    assert {*producer_patterns({"tx-0": {"a"}, "tx-1": {"b"}}).values()} == {"tx-0", "tx-1"}


def test_a_name_belongs_to_the_most_specific_pattern():
    names, patterns = ["billing-7", "billing-audit"], ["billing-*", "billing-audit"]
    assert fitting("billing-*", names, patterns, names) == ["billing-7"]
    assert fitting("billing-audit", names, patterns, names) == ["billing-audit"]


def test_an_aim_at_a_group_whose_name_has_changed_hits_the_group_that_fits_no_other_pattern():
    names = ["billing", "audit-qwerty"]
    assert fitting("audit-asdfgh", names, ["billing", "audit-asdfgh"], names) == ["audit-qwerty"]
