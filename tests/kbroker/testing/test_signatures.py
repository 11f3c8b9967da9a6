"""A user's tools, such as autospec and IPython, evaluate the annotations that they meet."""

import inspect

import pytest

from kbroker import testing
from kbroker.testing import admin, faults, waits

FAMILIES = [
    each
    for module in (admin, faults, waits)
    for each in vars(module).values()
    if inspect.isclass(each) and each.__module__ == module.__name__
]


@pytest.mark.parametrize("public", [*(getattr(testing, x) for x in testing.__all__), *FAMILIES])
def test_the_annotations_of_a_public_name_and_of_its_methods_can_be_evaluated(public):
    methods = inspect.getmembers(public, inspect.isfunction) if inspect.isclass(public) else []
    for each in (public, *(method for _, method in methods)):
        inspect.get_annotations(each)  # raises NameError for a name that only type checkers import
