"""The console says what an action destroys or leaves unchanged, and shows names as they are."""

import json
import re
from urllib.parse import urlencode

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient
from playwright.sync_api import expect

from kbroker.compat.kit.ports import free_ports
from tests.kbroker.harness.control.clients import TIMEOUT_S
from tests.kbroker.services.web.serving import SMALL, fetch, started

from .browser import DATA_OPTIONS, click, shows, submit

CLUSTER = "kafka-cluster"
NO_CONTROL = {"has_control": False}
MARKS = "each => getComputedStyle(each, '::before').content"


@pytest.fixture(scope="module")
def served():
    words = ("serve", *DATA_OPTIONS, "--topic=zips", "--topic=twice", "--topic=ended")
    with started(*words, KBROKER_REGISTRY_LOGIN="none") as found:
        yield found


@pytest.fixture
def config(served):
    return {"bootstrap.servers": served["KAFKA_BOOTSTRAP_SERVERS"]}


def register(served, subject, schema):
    path = f"/subjects/{subject}/versions"
    assert fetch(served["SCHEMA_REGISTRY_URL"], path, json.dumps({"schema": schema}))[0] == 200


def write(config, topic, *values, key=None):
    producer = Producer(config)
    for value in values:
        producer.produce(topic, value, key)
    assert producer.flush(TIMEOUT_S) == 0


def sent(page, name):
    """Return a list that collects the arguments of the page's calls of this name."""
    calls = []
    page.on("request", lambda r: r.url.endswith(f"/api/{name}") and calls.append(r.post_data_json))
    return calls


def test_the_schemas_topic_is_internal_and_the_questions_say_what_is_lost(page, visit, served):
    register(served, "kept", '"int"')
    visit("topics")
    shows(page, "people")
    assert "_schemas" not in page.locator("tbody").inner_text()
    page.get_by_label("Internal topics").check()
    shows(page, "_schemas internal")
    click(page, "_schemas", "link")
    click(page, "Configs", "link")
    for opener in ("Delete topic", "Empty topic", "Edit cleanup.policy", "Reset cleanup.policy"):
        click(page, opener)
        shows(page, "can no longer be decoded", "dialog[open]")
        click(page, "Cancel")


def test_adding_a_user_who_exists_asks_before_it_changes_the_password(page, visit):
    visit("users")
    submit(page, "Add user", "Save", user="alice", password="first")
    shows(page, "aliceSCRAM-SHA-256")
    calls = sent(page, "users.set")
    submit(page, "Add user", "Save", user="alice ", password="second")
    shows(page, "Replace the password of alice?", "dialog[open]:last-of-type")
    # The second click of a double click on Save may land on the question's button.
    page.get_by_role("button", name="Replace").dispatch_event("click", {"detail": 2})
    expect(page.locator("dialog")).to_have_count(1)
    click(page, "Cancel")
    assert [each["replace"] for each in calls] == [False]

    submit(page, "Add user", "Save", user="alice", password=" third ")
    click(page, "Replace")
    expect(page.locator("dialog")).to_have_count(0)
    assert (calls[-1]["replace"], calls[-1]["password"]) == (True, " third ")
    submit(page, "Set the SCRAM-SHA-256 password of alice", "Save", password="fourth")
    expect(page.locator("dialog")).to_have_count(0)


def test_a_known_schema_or_acl_is_reported_as_no_change(page, visit, served):
    for schema in ('"int"', '"long"'):
        register(served, "known", schema)
    visit("schema?subject=known")
    submit(page, "New version", "Register", schema='"int"')
    shows(page, "Nothing has changed: this is version 1. The latest is still version 2.", "dialog")
    page.locator("textarea").fill('"double"')
    click(page, "Register")
    shows(page, "Registered version 3", "#toast")

    visit("acls")
    submit(page, "Add ACL", "Add", principal="User:twice", resource_name="t")
    shows(page, "User:twice")
    submit(page, "Add ACL", "Add", principal="User:twice", resource_name="t")
    shows(page, "Nothing has changed", "dialog")


def test_forms_trim_names_and_keep_the_spaces_of_a_key(page, visit, served):
    acls, records = sent(page, "acls.add"), sent(page, "records.produce")
    visit("acls")
    submit(page, "Add ACL", "Add", principal=" User:bob ", host="* ", resource_name="orders ")
    shows(page, "User:bob")
    names = [acls[0]["acl"][each] for each in ("principal", "host", "resource_name")]
    assert names == ["User:bob", "*", "orders"]
    visit("schemas")
    submit(page, "Register schema", "Register", subject="typed ", schema='"int"')
    expect(page).to_have_url(re.compile("subject=typed$"))
    visit("records?topic=people")
    submit(page, "Produce record", "Produce", key=" k ", value="v ")
    shows(page, "1 record")
    assert records[0]["record"] == [" k ", "v "]


def test_spaces_around_a_stored_name_are_marked_and_its_form_keeps_them(
    page, visit, served, config
):
    register(served, "spaced%20", '"int"')
    visit("schemas?search=spaced")
    assert page.locator("td .spaces").evaluate(MARKS) == '"␣"'
    click(page, re.compile("spaced"), "link")
    assert page.locator("h1 .spaces").evaluate(MARKS) == '"␣"'
    submit(page, "New version", "Register", schema='"long"')
    shows(page, "Registered version 2", "#toast")

    write(config, "twice", "v", key="  k")
    visit("records?topic=twice")
    assert page.locator("td[data-title=Key] .spaces").evaluate(MARKS) == '"␣␣"'
    acl = {"principal": "User:eve", "resource_name": "orders ", "permission": "allow"}
    page.route("**/api/acls", lambda r: r.fulfill(json=r.fetch().json() | {"rows": [acl]}))
    visit("acls")
    assert page.locator("td[data-title=Name] .spaces").evaluate(MARKS) == '"␣"'
    page.locator("td button").click()
    assert page.locator("dialog .spaces").evaluate(MARKS) == '"␣"'


def test_a_quoted_operand_finds_the_text_and_not_the_number(page, visit, config):
    write(config, "zips", '{"zip":10115}', '{"zip":"10115"}')
    for operand, offsets in (("10115", ["1", "0"]), ('"10115"', ["1"])):
        visit(f"records?topic=zips&field=zip&{urlencode({'operand': operand})}")
        expect(page.locator("td[data-title=Offset]")).to_have_text(offsets)


@pytest.mark.parametrize(
    ("opener", "first_call"), [("Produce again", "records.line"), ("Produce record", "about")]
)
def test_a_double_click_opens_one_form(page, visit, config, opener, first_call):
    write(config, "twice", "v")
    visit("record?topic=twice&partition=0&offset=0")
    page.get_by_role("button", name="Produce again").wait_for()
    calls, held = sent(page, first_call), []
    page.route("**/api/about", lambda request: held.append(request))
    page.get_by_role("button", name=opener).dblclick()
    page.unroute("**/api/about")  # which lets the calls go on
    page.locator("dialog").first.wait_for()
    assert (len(calls), page.locator("dialog").count()) == (1, 1)
    click(page, "Cancel")
    click(page, opener)
    expect(page.locator("dialog[open]")).to_have_count(1)


def test_an_error_goes_when_the_input_is_corrected(page, visit):
    visit("topics")
    submit(page, "Create topic", "Create", topic="no spaces")
    shows(page, "INVALID_TOPIC", "dialog")
    page.get_by_label("Name").fill("no-spaces")
    expect(page.locator("dialog .notice")).to_have_count(0)
    visit("schemas")
    submit(page, "Register schema", "Check compatibility", subject="..", schema='"int"')
    shows(page, "not a subject", "dialog")
    page.get_by_label("Subject").fill("corrected")
    expect(page.locator("dialog .notice")).to_have_count(0)


def test_the_acl_form_trims_the_users_name_and_fills_in_the_clusters(page, visit):
    visit("acls")
    click(page, "Add ACL")
    page.get_by_label("Principal").fill("User: carol")
    page.locator("[name=resource_name]").fill("typed")
    page.get_by_label("Pattern").select_option("prefixed")
    for resource, name in (("cluster", CLUSTER), ("group", "typed"), ("cluster", CLUSTER)):
        page.get_by_label("Resource").select_option(resource)
        expect(page.locator("[name=resource_name]")).to_have_value(name)
    page.get_by_label("Host", exact=True).fill("localhost")
    click(page, "Add")
    shows(page, "not an IP address", "dialog")
    page.get_by_label("Host", exact=True).fill("*")
    click(page, "Add")
    shows(page, "User:carolallowreadclusterkafka-clusterliteral*")


def test_the_references_of_a_new_version_are_shown_and_changed(page, visit, served):
    def record(name, *types):
        fields = [{"name": f"f{n}", "type": each, "default": None} for n, each in enumerate(types)]
        return json.dumps({"type": "record", "name": name, "fields": fields})

    for types in ((), ("null",)):
        register(served, "item", record("Item", *types))
    visit("schemas")
    order = record("Order", ["null", "Item"])
    submit(page, "Register schema", "Check compatibility", subject="order", schema=order)
    shows(page, "The schema is invalid.", "dialog")
    click(page, "Add reference")
    for label, text in (("Reference", "Item"), ("Its subject", "item"), ("Its version", "1")):
        page.get_by_label(label, exact=True).fill(text)
    click(page, "Register")
    shows(page, "Itemitem1")

    click(page, "New version")
    expect(page.get_by_label("Its version")).to_have_value("1")
    page.get_by_label("Its version").fill("")  # the latest
    click(page, "Register")
    shows(page, "Itemitem2")

    submit(page, "New version", "Check compatibility", schema=record("Order"))
    shows(page, "Compatible.", "dialog")
    click(page, "Remove reference")
    expect(page.locator("dialog .notice")).to_have_count(0)
    click(page, "Register")
    shows(page, '-reference: {"name": "Item"')


def test_a_subjects_level_returns_to_the_default(page, visit, served):
    register(served, "levelled", '"int"')
    visit("schema?subject=levelled")
    for level, text in (("NONE", "NONE"), ("The default (BACKWARD)", "BACKWARD (default)")):
        click(page, "Set compatibility")
        page.get_by_label("Level").select_option(level)
        click(page, "Save")
        shows(page, f"Compatibility{text}")


def test_a_tail_shows_how_each_open_transaction_ends(page, visit, config):
    producer = Producer(config | {"transactional.id": "tailed"})
    producer.init_transactions(TIMEOUT_S)
    visit("records?topic=ended&live=true&uncommitted=true")
    for end in (producer.abort_transaction, producer.commit_transaction):
        producer.begin_transaction()
        producer.produce("ended", "v")
        assert producer.flush(TIMEOUT_S) == 0
        shows(page, "open", "td[data-title=Transaction] >> nth=0")
        end(TIMEOUT_S)
    expect(page.locator("td[data-title=Transaction]")).to_have_text(["committed", "aborted"])


def test_a_tail_starts_over_when_its_topic_is_created_again(page, visit, config):
    write(config, "again", "old 0", "old 1", "old 2")
    visit("records?topic=again&live=true")
    shows(page, "3 records, waiting")
    page.route("**/api/records.tail", lambda route: route.abort())  # it misses the empty topic
    admin = AdminClient(config)
    admin.delete_topics(["again"])["again"].result(TIMEOUT_S)
    write(config, "again", *(f"new {n}" for n in range(5)))
    page.unroute("**/api/records.tail")
    shows(page, "deleted and created again")
    expect(page.locator("td[data-title=Value]")).to_have_text([f"new {4 - n}" for n in range(5)])


@pytest.mark.full
def test_a_tail_starts_over_when_the_broker_restarts_on_temporary_data(page):
    words = "serve", "--listen=127.0.0.1:0", f"--console={free_ports(1)[0]}", "--topic=t"
    for values in (["a", "b"], ["c", "d", "e"]):
        with started(*words, KBROKER_CONSOLE_TOKEN="t" * 32) as found:
            write({"bootstrap.servers": found["KAFKA_BOOTSTRAP_SERVERS"]}, "t", *values)
            if page.url == "about:blank":
                page.goto(found["KBROKER_CONSOLE_URL"])
                shows(page, "Quorum")
                page.goto(f"{page.url.partition('#')[0]}#/records?topic=t&live=true")
            expect(page.locator("td[data-title=Value]")).to_have_text(values[::-1])
    shows(page, "deleted and created again")


def test_without_an_authorizer_the_page_says_how_to_get_one_and_offers_no_form(page):
    with started("serve", "--listen=127.0.0.1:0", "--console=0") as found:
        page.goto(found["KBROKER_CONSOLE_URL"])
        click(page, "Security", "link")
        shows(page, "authorizer.class.name=")
        expect(page.get_by_role("button", name="Add ACL")).to_be_hidden()


@pytest.mark.full
def test_after_two_of_three_nodes_are_killed_each_page_says_that_its_figures_are_old(page):
    options = "--port=0", "--console=0", "--control=0", "--topic=orders:6", SMALL
    with started("cluster", "start", *options) as found:
        page.goto(found["KBROKER_CONSOLE_URL"])
        shows(page, "Offline0")
        for node in (2, 3):
            submit(page, f"Kill node {node}", "Kill")
            expect(page.get_by_role("button", name=f"Start node {node}")).to_be_visible()
        shows(page, "majority of the controllers is lost")
        shows(page, "Offlineunknown")
        shows(page, "(old)", "tbody tr >> nth=2")
        # Without --control, the page has only the server's word for the dead nodes.
        page.route("**/api/about", lambda r: r.fulfill(json=r.fetch().json() | NO_CONTROL))
        page.reload()
        shows(page, "unreachable", "tbody tr:has-text('(old)') >> nth=2")
        shows(page, "Offlineunknown")
        page.unroute("**/api/about")
        page.reload()
        click(page, "Topics", "link")
        shows(page, "Topics", "h1")
        shows(page, "are old")
        shows(page, "unknown", "td[data-title=Health]")
        click(page, "orders", "link")
        click(page, "Partitions", "link")
        shows(page, "(old)", "td[data-title=ISR] >> nth=0")

        click(page, "Cluster", "link")
        click(page, "Start node 2")
        expect(page.locator("main")).not_to_contain_text("majority")
        expect(page.locator("main")).to_contain_text(re.compile(r"Offline\d"))
        click(page, "Topics", "link")
        shows(page, "under-replicated", "td[data-title=Health]")
