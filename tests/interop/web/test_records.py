"""Finding, producing, copying and exporting records in a browser."""

import json
import subprocess
from contextlib import closing
from urllib.parse import urlencode

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from playwright.sync_api import expect

from tests.kbroker.harness.control.clients import TIMEOUT_S
from tests.kbroker.services.registry.shop import ORDERS, SCHEMA_LINES, write_seed
from tests.kbroker.services.web.serving import KBROKER, SMALL, started

from .browser import click, shows, submit

MARKUP = "<img src=x>"
INVOICE = {"value_subject": "avro-value", "value_branches": {"/payment": "shop.Invoice"}}
MIXED = [
    {"value": ORDERS["avro"], **INVOICE},
    {"value": {"cents": 5}, "value_subject": "proto-value", "value_message": "Refund.Amount"},
    {"value": ORDERS["json"], "value_subject": "json-value"},
    {"value": '{"id":1,"tags":[1,2]}', "key": {"base64": "AAAAAAAA/wI="}},
    {"value": json.dumps({"id": 20, "says": f'Zoë: "{MARKUP}"\n\u202e'}, indent=2)},
    {"value": "two\n  lines " * 60, "headers": [["a", '{"b":1}'], ["c", {"base64": "AP8="}]]},
]
SALE_FIELDS = [
    {"name": "price", "type": "float"},
    {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
]
SALES = [
    {
        "subject": "sales-value",
        "type": "AVRO",
        "schema": {"type": "record", "name": "Sale", "fields": SALE_FIELDS},
    },
    *(
        {"topic": "sales", "value": {"price": price, "at": at}, "value_subject": "sales-value"}
        for price, at in ((19.99, 1717156800123), (19.98, 1717156800124))
    ),
]

MIXED_UP = [
    {"subject": "mixed-up-value", "type": "AVRO", "schema": {"type": "map", "values": "int"}},
    {"topic": "mixed-up", "key": "k", "value": {"id": 7}},
    {"topic": "mixed-up", "key": "k", "value": {"id": 7}, "raw": True},
    {"topic": "mixed-up", "key": "k", "value": None},
]


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    topics = [{"topic": name} for name in ("avro", "dead", "retried", "edited", "long", "open")]
    lines = [
        *SCHEMA_LINES,
        *SALES,
        *MIXED_UP,
        *topics,
        *({"topic": "mixed", **each} for each in MIXED),
    ]
    seed = write_seed(tmp_path_factory.mktemp("seed"), lines)
    options = "--listen=127.0.0.1:0", "--console=0", "--registry=0", f"--seed={seed}", SMALL
    with started("serve", *options) as found:
        yield found


def write(served, topic, values, **more):
    producer = Producer({"bootstrap.servers": served["KAFKA_BOOTSTRAP_SERVERS"]})
    for value in values:
        producer.produce(topic, value, **more)
    assert producer.flush(TIMEOUT_S) == 0


def read(served, topic, count):
    config = {"bootstrap.servers": served["KAFKA_BOOTSTRAP_SERVERS"], "group.id": "reader"}
    with closing(Consumer(config | {"enable.auto.commit": False})) as consumer:
        consumer.assign([TopicPartition(topic, 0, 0)])
        return [(m.key(), m.value(), m.headers()) for m in consumer.consume(count, TIMEOUT_S)]


def column(page, title):
    return page.locator(f"main td[data-title={title}]")


def field(page, name):
    return page.locator(f"dialog[open] [name={name}]")


def again(page, **fields):
    submit(page, "Produce again", "Produce", **fields)
    expect(field(page, "topic")).to_have_count(0)


def test_the_table_names_each_format_and_whatever_it_shows_can_be_found(page, visit):
    visit("records?topic=mixed&start=oldest")
    formats = ["Avro", "Protobuf", "JSON Schema", "JSON", "JSON", "text"]
    expect(column(page, "Format")).to_have_text(formats)
    shown = [*enumerate(column(page, "Value").all_inner_texts()), (3, '"id": 1,')]
    shown += [(n, column(page, t).nth(n).inner_text()) for n, t in ((5, "Headers"), (3, "Key"))]
    for offset, text in shown:
        page.get_by_label("Filter").fill(text)
        page.keyboard.press("Enter")
        expect(column(page, "Offset")).to_have_text([str(offset)])


def test_a_value_without_the_schema_id_of_its_topic_is_marked(page, visit):
    visit("records?topic=mixed-up&start=oldest")
    expect(column(page, "Format")).to_have_text(["Avro", "no schema id", "tombstone"])
    visit("record?topic=mixed-up&partition=0&offset=1")
    shows(page, "No schema id, although there is a subject mixed-up-value.")


@pytest.mark.full
def test_each_value_equals_the_text_of_its_cell(page, visit):
    visit("records?topic=mixed&start=oldest")
    expect(column(page, "Value")).to_have_count(len(MIXED))
    for offset, text in enumerate(column(page, "Value").all_inner_texts()):
        visit(f"records?topic=mixed&field=value&{urlencode({'operand': text})}")
        expect(column(page, "Offset")).to_have_text([str(offset)])


def test_avro_floats_and_times_are_found_as_written_and_as_shown(page, visit):
    for offset, query in (
        (0, "field=price&operand=19.99"),
        (1, "field=at&operand=1717156800124"),
        (0, "field=at&operand=2024-05-31T12:00:00.123000%2B00:00"),
        (1, "field=price&operator=is+less+than&operand=19.99"),
        (0, "search=19.99"),
        (1, "search=1717156800124"),
    ):
        visit(f"records?topic=sales&{query}")
        expect(column(page, "Offset")).to_have_text([str(offset)])


def test_conditions_are_added_and_removed_and_all_must_hold(page, visit):
    visit("records?topic=mixed&field=value&operator=contains&operand=lines")
    expect(column(page, "Offset").first).to_have_text("5")
    click(page, "Key")
    page.keyboard.type("65282\n")
    shows(page, "No record matches")
    page.get_by_role("button", name="Remove").first.click()
    expect(column(page, "Offset")).to_have_text(["3"])


@pytest.mark.full
def test_a_search_and_an_export_say_what_an_open_transaction_holds_back(page, visit, served):
    producer = Producer(
        {"bootstrap.servers": served["KAFKA_BOOTSTRAP_SERVERS"], "transactional.id": "t"}
    )
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce("open", "tea")
    assert producer.flush(TIMEOUT_S) == 0
    visit("records?topic=open&search=tea")
    shows(page, "No match before the open transactions")
    click(page, "Export")
    shows(page, "Open transactions hold back 1 record,", "dialog")
    click(page.locator("dialog"), "Include uncommitted records", "link")
    expect(column(page, "Value")).to_have_text(["tea"])


def test_the_form_uses_the_topics_schema_and_remembers_its_input(page, visit):
    visit("records?topic=avro")
    submit(page, "Produce record", "Produce", value=json.dumps(ORDERS["avro"] | {"id": "7"}))
    shows(page, "subject 'avro-value': the field id must be a whole number", "dialog")
    field(page, "value").fill(json.dumps(ORDERS["avro"]))
    click(page, "Produce")
    shows(page, "-12.50")

    click(page, "Produce record")
    expect(field(page, "value")).to_have_value(json.dumps(ORDERS["avro"]))
    page.get_by_label("Value encoding").select_option("text")
    shows(page, "without the schema of avro-value", "dialog")
    click(page, "Produce")
    expect(column(page, "Format")).to_have_text(["JSON", "Avro"])


def test_a_dead_letter_is_produced_again_and_only_its_edited_parts_change(page, visit, served):
    key, value = b"a\nb", b'{"id":\r\n1}'
    headers = [
        ("trace", b"a\n\tb" * 9000),
        ("at", b"\0\xff"),
        ("at", None),
        ("a=b", b""),
        ("c", b"="),
    ]
    write(served, "dead", [value], key=key, headers=headers)
    visit("records?topic=dead")
    click(page, "0", "link")
    again(page, topic="retried")
    shows(page, "Produced a record to retried.", "dialog")
    again(page, value=MARKUP)
    click(page, "Produce again")
    field(page, "headers").fill(field(page, "headers").input_value() + "\nretry=1")
    shows(page, "Copied byte for byte: key, value.", "dialog small[role=status]")
    click(page, "Produce")
    assert read(served, "retried", 3) == [
        (key, value, headers),
        (key, MARKUP.encode(), headers),
        (key, value, [*headers, ("retry", b"1")]),
    ]


def test_an_edited_record_keeps_its_schema_its_branches_and_its_message(page, visit, served):
    for offset in (0, 1):
        visit(f"record?topic=mixed&partition=0&offset={offset}")
        shows(page, ["Avro", "Protobuf"][offset])
        again(page, topic="edited", value=json.dumps(MIXED[offset]["value"], indent=1))
    assert read(served, "edited", 2) == read(served, "mixed", 2)


@pytest.mark.full
def test_records_filtered_by_a_field_are_exported_and_copied_for_produce(page, visit, served):
    visit("records?topic=mixed")
    click(page, "Field")
    page.get_by_label("Field").fill("id")
    page.get_by_label("Comparison").select_option("is greater than")
    page.get_by_label("Compared with").fill("3")
    with page.expect_download() as download:
        click(page, "Export")  # which applies the filter
    expect(column(page, "Offset")).to_have_text(["4", "2", "0"])
    shows(page, "1 record could not be compared: there is no field id.", "dialog")
    shows(page, "Exported 3 records to mixed.jsonl", "dialog")
    lines = download.value.path().read_bytes()
    options = (
        f"--bootstrap={served['KAFKA_BOOTSTRAP_SERVERS']}",
        f"--registry-url={served['SCHEMA_REGISTRY_URL']}",
    )
    subprocess.run([*KBROKER, "produce", "copy", "--json", *options], input=lines, check=True)
    assert read(served, "copy", 3) == read(served, "mixed", 5)[::2]

    page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    click(page, "Close")
    click(page, "4", "link")
    click(page, "Copy record")
    shows(page, "Copied, for", "dialog")
    assert page.evaluate("navigator.clipboard.readText()").encode() == lines.splitlines()[-1]
    # As on a host other than loopback.
    page.evaluate("window.clipboard = navigator.clipboard; delete Navigator.prototype.clipboard")
    click(page, "Copy value")
    shows(page, "Copied the value", "dialog")
    assert page.evaluate("clipboard.readText()") == MIXED[4]["value"]


@pytest.mark.full
def test_a_search_shows_its_progress_is_cancelled_and_then_runs_to_its_end(page, visit, served):
    write(served, "long", ["hit", "miss"] * 200)
    held = []
    page.route(
        "**/api/records",
        lambda r: held.append(r) if r.request.post_data_json["rest"] else r.continue_(),
    )
    visit("records?topic=long&search=hit")
    shows(page, "offsets left to read")
    assert 0 < float(page.get_by_role("progressbar").get_attribute("value")) < 1
    click(page, "Cancel")
    expect(page.get_by_role("progressbar")).to_be_hidden()
    page.unroute("**/api/records")  # which lets the cancelled call go on
    click(page, "Continue the search")
    expect(column(page, "Offset")).to_have_text([str(n) for n in range(398, -1, -2)])
    expect(page.get_by_role("progressbar")).to_be_hidden()


def test_a_read_only_console_offers_no_change(page, visit):
    page.route("**/api/about", lambda r: r.fulfill(json=r.fetch().json() | {"is_read_only": True}))
    page.reload()
    shows(page, "Quorum")
    expect(page.get_by_text("Read-only data")).to_be_visible()
    for route, text, buttons in (
        ("configs?topic=mixed", "cleanup.policy", ["Apply"]),
        ("record?topic=mixed&partition=0&offset=0", "Avro", ["Apply", "Copy value", "Copy record"]),
        ("schemas", "avro-value", ["Apply"]),
    ):
        visit(route)
        shows(page, text)
        expect(page.locator("main").get_by_role("button")).to_have_text(buttons)
