"""The console's pages for schemas, security, configs and nodes, and its narrow layout."""

import json

import pytest
from confluent_kafka import Producer
from playwright.sync_api import expect

from tests.kbroker.harness.control.clients import TIMEOUT_S
from tests.kbroker.services.web.serving import started

from .browser import DATA_OPTIONS, click, shows, submit

MARKUP = "<img src=x>"
IS_CUT = (
    "cell => cell.scrollWidth > cell.clientWidth || cell.getBoundingClientRect().right > innerWidth"
)


@pytest.fixture(scope="module")
def served():
    with started("serve", *DATA_OPTIONS, KBROKER_REGISTRY_LOGIN="none") as found:
        yield found


def test_escaped_json_and_a_long_key_are_readable_in_wide_and_narrow_windows(page, visit, served):
    producer = Producer({"bootstrap.servers": served["KAFKA_BOOTSTRAP_SERVERS"]})
    producer.produce("people", json.dumps(["Zoë🙂", "\\u00eb", "\u202e"]), (258).to_bytes(8))
    assert producer.flush(TIMEOUT_S) == 0
    visit("records?topic=people")
    shows(page, r'["Zoë🙂", "\\u00eb", "\u202e"]')
    for width in (1280, 420):
        page.set_viewport_size({"width": width, "height": 720})
        for title in ("Key", "Value"):
            assert not page.locator(f"td[data-title={title}]").evaluate(IS_CUT)
    shows(page, "258 (00 00 00 00 00 00 01 02)")

    producer.produce("people", "the value stays", "k" * 200, headers={"h": "v" * 60})
    assert producer.flush(TIMEOUT_S) == 0
    page.set_viewport_size({"width": 900, "height": 720})
    visit("records?topic=people&search=stays")
    shows(page, "the value stays")
    assert not page.locator("td[data-title=Value]").evaluate(IS_CUT)


def test_a_schema_is_registered_checked_and_compared(page, visit):
    visit("schemas")
    submit(page, "Register schema", "Register", subject=MARKUP, schema='"int"')
    shows(page, "BACKWARD (default)")
    submit(page, "New version", "Check compatibility", schema='"string"')
    shows(page, "Not compatible", "dialog")
    page.locator("textarea").fill('"long"')
    click(page, "Register")
    shows(page, '"long"', ".added")
    shows(page, MARKUP, "h1")


def test_configs_acls_and_users_are_edited(page, visit):
    visit("configs?topic=people")
    submit(page, "Edit retention.ms", "Save", value="2 days")
    shows(page, "2 days (172800000)")
    visit("acls")
    submit(page, "Add ACL", "Add", principal=f"User:{MARKUP}", resource_name="people")
    shows(page, f"User:{MARKUP}allowreadtopicpeopleliteral*")
    page.locator("td button").click()
    click(page, "Remove")
    shows(page, "There are no ACLs")
    click(page, "Users", "link")
    submit(page, "Add user", "Save", user="alice", password="secret")
    shows(page, "aliceSCRAM-SHA-256")
    visit("faults")
    click(page, "Add request fault")
    for value in ("Produce", "NOT_ENOUGH_REPLICAS"):
        expect(page.locator(f"datalist option[value={value}]")).to_have_count(1)


@pytest.mark.full
def test_a_killed_node_has_one_row_and_can_be_started_while_no_broker_responds(page, visit):
    submit(page, "Kill node 1", "Kill")
    shows(page, "stopped")
    expect(page.locator("tbody tr")).to_have_count(1)
    click(page, "Start node 1")
    shows(page, "running")
