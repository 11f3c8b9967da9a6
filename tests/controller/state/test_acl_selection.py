"""Many filters together select the same ACLs as each of them by itself."""

import random
from itertools import chain, product

from kbroker.common.security.acl import Acl, is_selected
from kbroker.controller.state.acl_selection import select
from kbroker.turns.steps import at_once
from kbroker.wire.messages.delete_acls import DeleteAclsFilter


def test_each_kind_of_filter_selects_the_acls_that_describe_acls_would_list():
    names = ("a", "ab", "abc", "b", "*")
    every = product((2, 3), names, (3, 4), ("User:a", "User:*"), ("*", "::1"), (2, 3), (2, 3))
    acls = [Acl(*each) for each in random.Random(1).sample(list(every), 150)]
    fields = (1, 2), (None, "", "ab", "*"), (1, 2, 3, 4), (None, "User:a"), (None, "*")
    filters = [DeleteAclsFilter(*each) for each in product(*fields, (1, 3), (1, 3))]
    for wanted, lists in zip(filters, at_once(select(acls, filters)), strict=True):
        expected = [position for position, acl in enumerate(acls) if is_selected(acl, wanted)]
        assert sorted(chain(*lists)) == expected, wanted
