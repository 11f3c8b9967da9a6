"""The console in a browser, used beside stock clients."""

import pytest
from confluent_kafka import Consumer, Producer
from playwright.sync_api import expect

from tests.kbroker.harness.control.clients import QUICK, TIMEOUT_S, send
from tests.kbroker.services.web.serving import SMALL, started

from .browser import click, shows, submit

MARKUP = '<img src="x"> & ?#/'
LARGE_NUMBER = "12345678901234567891"


@pytest.fixture(scope="module")
def served():
    settings = ["--set=group.initial.rebalance.delay.ms=0", SMALL]
    topics = [f"--topic={name}" for name in ("tailed", "read", "faulty")]
    with started(
        "serve", "--listen=127.0.0.1:0", "--console", "--control=0", *settings, *topics
    ) as found:
        yield found


@pytest.fixture
def config(served):
    return {"bootstrap.servers": served["KAFKA_BOOTSTRAP_SERVERS"], "client.id": MARKUP, **QUICK}


def test_the_console_creates_writes_reads_and_deletes_a_topic(page, visit):
    visit("topics")
    submit(page, "Create topic", "Create", topic="no spaces", configs="retention.ms=987654321")
    shows(page, "INVALID_TOPIC", "dialog")
    page.get_by_label("Name").fill("orders")
    click(page, "Create")
    click(page, "Configs", "link")
    shows(page, "987654321")
    click(page, "Records", "link")
    expect(page.get_by_text("There are no records yet")).to_be_visible()

    value = f'{{"id":{LARGE_NUMBER}}}'
    submit(page, "Produce record", "Produce", key=MARKUP, value=value, headers=f"h={MARKUP}")
    shows(page, f'{MARKUP}JSON{{"id": {LARGE_NUMBER}}}h={MARKUP}')
    page.keyboard.press("j")
    page.keyboard.press("Enter")
    shows(page, LARGE_NUMBER, "dialog")
    page.keyboard.press("Escape")
    page.get_by_label("Show as").select_option("hex")
    page.reload()
    shows(page, "7b 22 69 64")

    submit(page, "Empty topic", "Empty")
    shows(page, "has deleted the records at 1 offset.")
    click(page, "Delete topic")
    page.keyboard.press("Enter")  # Cancel has the focus
    submit(page, "Delete topic", "Delete")
    shows(page, "Deleted orders", "#toast")
    page.go_back()
    shows(page, "There is no topic 'orders'")


@pytest.mark.full
def test_a_live_tail_keeps_a_bounded_number_of_rows(page, visit, config):
    visit("records?topic=tailed&live=true")
    shows(page, "waiting for more")
    producer = Producer(config)
    for burst in range(12):
        for number in range(50):
            producer.produce("tailed", f"{burst}/{number}")
        assert producer.flush(TIMEOUT_S) == 0
        shows(page, f"{burst}/49", "tbody tr:first-child")
    expect(page.locator("tbody tr")).to_have_count(500)

    page.get_by_label("Start").select_option("time")
    shows(page, "0/0", "tbody tr:first-child")
    click(page, "Load more")
    shows(page, "100 records, 500 offsets left")


@pytest.mark.full
def test_the_console_shows_a_groups_members_and_lag_and_resets_it_once_empty(page, visit, config):
    producer = Producer(config)
    for value in "abc":
        assert send(producer, "read", value) is None
    consumer = Consumer(config | {"group.id": MARKUP, "auto.offset.reset": "earliest"})
    consumer.subscribe(["read"])
    consumer.commit(consumer.poll(TIMEOUT_S), asynchronous=False)

    visit("groups")
    click(page, MARKUP, "link")
    shows(page, MARKUP, "section:has(h2:text-is('Members'))")
    expect(page.get_by_role("button", name="Reset offsets")).to_be_hidden()
    consumer.close()
    submit(page, "Reset offsets", "Preview")
    click(page, "Reset")
    expect(page.get_by_role("img", name="Lag over time, from 2 to 3")).to_be_visible()
    submit(page, "Delete group", "Delete")
    shows(page, "There are no groups yet")


@pytest.mark.full
def test_the_console_adds_a_fault_lists_failed_requests_and_advances_the_clock(page, visit, config):
    visit("faults")
    submit(page, "Add request fault", "Add", api="Produce", topic="faulty", error="INVALID_RECORD")
    shows(page, "error=INVALID_RECORD")
    assert send(Producer(config), "faulty", "refused") == "INVALID_RECORD"
    click(page, "Remove rule 1")
    shows(page, "No fault rule is active")
    visit("requests?failed=true&topic=faulty")
    shows(page, f"{MARKUP}faultyINVALID_RECORD")
    visit("clock")
    submit(page, "Advance the clock", "Advance", amount="2")
    shows(page, "2 hours")


@pytest.mark.full
def test_a_shared_link_asks_for_the_token_and_keyboard_shortcuts_work(page, served):
    url = served["KBROKER_CONSOLE_URL"]
    page.goto(f"{url.partition('#')[0]}#/transactions")
    page.get_by_label("URL or token").fill(url)
    page.keyboard.press("Enter")
    shows(page, "No transaction is open")
    page.keyboard.type("t2")
    shows(page, "tailed")
    page.keyboard.type("/nothing\n")
    shows(page, "No topic matches")
    page.reload()
    expect(page.locator("html")).to_have_css("color-scheme", "dark")
