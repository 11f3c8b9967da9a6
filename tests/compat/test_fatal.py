"""A request of which the broker has died is avoided, and no more than the crashes have shown."""

import pytest

from kbroker.compat.fatal import Fatal, avoiding
from kbroker.compat.kit import request_for
from kbroker.compat.served import NotServed, Prefer
from kbroker.compat.tree import tree_of
from kbroker.wire.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup

SERVED = {OffsetFetchRequest.API_KEY: range(1, 6)}
ALL, NONE = OffsetFetchRequest("b-new-", None), OffsetFetchRequest("b-new-", [])


def of_all_topics(version):
    request = tree_of(OffsetFetchRequest("a-old-", None), version)
    return Fatal.of("OffsetFetch", version, request, "-old-")


def test_a_fatal_request_goes_out_in_an_older_version_unless_its_version_is_under_test():
    fatal = [of_all_topics(5)]
    assert avoiding(fatal, ALL, Prefer(5), SERVED) == (ALL, 4)
    assert avoiding(fatal, NONE, Prefer(5), SERVED) == (NONE, 5)
    with pytest.raises(NotServed, match="crashes the broker"):
        avoiding(fatal, ALL, 5, SERVED)


def test_a_request_that_is_fatal_in_two_versions_is_sent_in_none():
    fatal = [of_all_topics(5).widened(of_all_topics(4))]
    assert avoiding(fatal, NONE, Prefer(5), SERVED) == (NONE, 5)
    with pytest.raises(NotServed, match="crashes the broker"):
        avoiding(fatal, ALL, Prefer(5), SERVED)


def test_a_fatal_request_is_recognized_in_versions_with_another_form():
    request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id="a-old-", topics=None)])
    v9, v8 = (Fatal.of("OffsetFetch", v, tree_of(request, v), "-old-") for v in (9, 8))
    assert [v9.widened(v8).matches(one, 5) for one in (ALL, NONE)] == [True, False]


def test_two_fatal_requests_with_different_values_rule_out_only_their_version():
    first, second, third = (request_for.fetch("a-run-", offset) for offset in range(3))
    one, other = (Fatal.of("Fetch", 12, tree_of(r, 12), "-run-") for r in (first, second))
    assert (one.matches(first, 12), one.matches(third, 12)) == (True, False)
    both = one.widened(other)
    assert (both.matches(third, 12), both.matches(third, 11)) == (True, False)


def test_a_null_that_two_fatal_requests_of_one_version_share_still_tells_them_from_others():
    other = Fatal.of("OffsetFetch", 5, tree_of(OffsetFetchRequest("named", None), 5), "-old-")
    both = of_all_topics(5).widened(other)
    assert [both.matches(one, 5) for one in (ALL, NONE)] == [True, False]
