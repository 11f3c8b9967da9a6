"""A system whose baseline run fails is told of an address that was left as text."""

import pytest

from kbroker.drills.options import Options
from kbroker.drills.options.services import ServiceOptions
from kbroker.drills.own_findings import own_finding
from kbroker.drills.search.placeholders import with_placeholders_left

STUCK = own_finding("stuck", "It stands still.", fix="look at its output.")


def explained(url):
    services = [
        ServiceOptions(name="orders", command=["a"], env={"URL": url}, links={"pay": "stock"}),
        ServiceOptions(name="stock", command=["b"], links={"db": ("localhost", 5432)}),
    ]
    options = Options(command=[], is_service=True, named_services=services)
    return with_placeholders_left(options, STUCK)


@pytest.mark.parametrize(
    ("placeholder", "fix"),
    [
        ("{stok.port}", "Did you mean {stock.port}?"),
        ("{stock}", "write localhost:{stock.port}, or give orders a link to stock."),
        ("{db.host}", "give orders the link db too."),
    ],
)
def test_an_address_that_a_service_cannot_have_is_named(placeholder, fix):
    finding = explained(f"http://{placeholder}/")
    assert finding.message.startswith(f"{placeholder} in the variable URL of orders was left as")
    assert fix in finding.fix


def test_placeholders_that_work_and_other_braces_are_not_named():
    assert explained("{stock.port} {pay} {pay.host} {bootstrap.port} {id} ${db}") == STUCK
