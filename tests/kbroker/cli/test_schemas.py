"""`kbroker schemas` against kbroker's registry."""

import json
from pathlib import Path

import pytest

from kbroker.cli import main, schemas
from kbroker.client.admin import subjects
from kbroker.services.registry.api.settings import LEVELS
from kbroker.services.registry.decoding import Decoder
from kbroker.testing import broker

ID, NOTE = {"name": "id", "type": "int"}, {"name": "note", "type": "string"}
ORDER = """syntax = "proto3"; package shop;
import "shop/item.proto"; import "google/protobuf/timestamp.proto";
message Order { Item item = 1; google.protobuf.Timestamp at = 2; %s }"""
ITEM = """syntax = "proto3"; package shop; import "shop/price.proto";
message Item { Price price = 1; %s }"""
PRICE = 'syntax = "proto3"; package shop; message Price { %s cents = 1; }'


@pytest.fixture(scope="module")
def kafka():
    with broker(registry=True) as started:
        yield started


@pytest.fixture
def registry(kafka, monkeypatch, tmp_path):
    kafka.reset()
    monkeypatch.setenv("SCHEMA_REGISTRY_URL", kafka.registry_url)
    monkeypatch.chdir(tmp_path)
    return Decoder(kafka.registry_url)


@pytest.fixture
def run(registry, capfd):
    """Run an action, and return its standard output and standard error in one text, or its JSON."""

    def run(*words, status=0):
        found, (out, err) = main(["schemas", *words]), capfd.readouterr()
        assert found == status, out + err
        return json.loads(out) if "--json" in words else out + err

    return run


def write(name, text):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)
    return name


def avro(*fields, name="Order"):
    return write(f"{name}.avsc", json.dumps({"type": "record", "name": name, "fields": fields}))


def protos(order="", item="", cents="int32"):
    write("api/shop/item.proto", ITEM % item)
    write("api/shop/price.proto", PRICE % cents)
    return write("api/order.proto", ORDER % order)


def test_subjects_are_registered_listed_and_shown(run):
    assert run("list") == run("versions") == "There are no subjects.\n"
    assert run("register", "a/b ë", avro(ID)) == (
        "Registered Order.avsc as version 1 of a/b ë, with the id 1.\n"
    )
    assert "is already version 1" in run("register", "a/b ë", avro(ID))
    run("register", "a/b ë", avro(ID, NOTE | {"default": ""}), ":.team:j", write("j.json", "{}"))
    assert run("list").splitlines() == ["SUBJECT", ":.team:j", "a/b ë"]
    assert run("list", "a*", "--json") == [{"subject": "a/b ë", "deleted": False}]
    assert [list(row.values()) for row in run("versions", "--json")] == [
        [":.team:j", 1, 1, "JSON"],
        ["a/b ë", 1, 1, "AVRO"],
        ["a/b ë", 2, 2, "AVRO"],
    ]
    assert run("versions", "a/b ë", "--json") == run("versions", "--json")[1:]
    assert json.loads(run("show", "a/b ë", "--version=1"))["fields"] == [ID]
    assert run("show", "--id=2") == run("show", "a/b ë", "--version=latest")
    assert "not found" in run("show", "missing", status=1)
    assert "There is no subject 'missing'" in run("versions", "missing", "a/b ë", status=1)


@pytest.mark.parametrize("route", ["pages", "cuts", "lacks"])
def test_all_versions_are_listed_with_as_few_requests_as_the_registry_allows(
    run, monkeypatch, route
):
    def request(self, method, path, body=None, real=Decoder.request):
        paths.append(path)
        if path.startswith("/schemas") and route != "pages":
            return (404, {}) if route == "lacks" else real(self, method, "/schemas?limit=3")
        return real(self, method, path, body)

    for fields in ([ID], []):
        run("register", *(word for name in "abc" for word in (name, avro(*fields))))
    paths = []
    monkeypatch.setattr(Decoder, "request", request)
    monkeypatch.setattr(subjects, "PAGE_VERSIONS", 3)
    rows = run("versions", "--json")
    assert [f"{row['subject']}{row['version']}" for row in rows] == [
        "a1",
        "a2",
        "b1",
        "b2",
        "c1",
        "c2",
    ]
    asked = {"pages": 1, "cuts": 2, "lacks": 3}[route]
    assert sum(path.endswith("/versions") for path in paths) == asked


def test_imports_are_registered_first_and_records_can_use_them(run, kafka):
    rows = run("register", "orders-value", protos(), "--json")
    assert [row["subject"] for row in rows] == [
        "shop/price.proto",
        "shop/item.proto",
        "orders-value",
    ]
    kafka.produce("orders", [{"value": {"item": {"price": {"cents": 5}}}}])
    (record,) = kafka.records("orders", decode=True)
    assert record.decoded_value["item"] == {"price": {"cents": 5}}
    rows = run("register", "orders-value", protos(item="string name = 2;"), "--json")
    assert [(row["version"], row["new"]) for row in rows] == [(1, False), (2, True), (2, True)]
    assert "Reference: shop/item.proto=shop/item.proto:2" in run("show", "orders-value")


def test_a_missing_import_registers_nothing_and_both_cures_work(run):
    protos()
    path = write("elsewhere/order.proto", ORDER % "")
    refusal = run("register", "a", path, status=1)
    assert "--proto-path DIR" in refusal
    assert "--reference shop/item.proto=SUBJECT" in refusal
    assert run("list", "--json") == []
    run("register", "a", path, "--proto-path=api")
    assert (
        len(run("register", "b", path, "--reference=shop/item.proto=shop/item.proto", "--json"))
        == 1
    )


def test_files_that_import_each_other_are_refused(run):
    write("b.proto", 'import "a.proto"; message B {}')
    path = write("a.proto", 'import "b.proto"; message A {}')
    assert "would then import itself" in run("register", "a", path, status=1)


def test_a_reference_is_to_an_earlier_file_the_latest_version_or_a_given_one(run):
    def referenced(subject):
        return [each["version"] for each in run("show", subject, "--json")["references"]]

    order = avro({"name": "item", "type": "Item"})
    words = "item", avro(ID, name="Item"), "first", order, "--reference=Item=item"
    assert [row["result"] for row in run("check", *words, "--json")] == ["compatible"] * 2
    run("register", *words)
    run("register", "item", avro(name="Item"))
    run("register", "latest", order, "--reference=Item=item")
    run("register", "given", order, "--reference=Item=item:1")
    assert list(map(referenced, ["first", "latest", "given"])) == [[1], [2], [1]]
    assert "no subject 'itme'" in run("check", "x", order, "--reference=Item=itme", status=1)


def test_a_check_gives_each_files_reasons_and_changes_nothing(run, kafka):
    run("register", "a", avro(ID), "b", avro(ID))
    before = len(kafka.records("_schemas"))
    assert "is already version 1 of a" in run("check", "a", avro(ID))
    assert "is compatible with a" in run("check", "a", avro())
    assert "does not exist yet" in run("check", "new", avro())
    words = "a", avro(ID, NOTE), "b", write("broken.avsc", "{"), "c", write("int.avsc", '"int"')
    text = run("check", *words, status=1)
    assert "Order.avsc is incompatible with a:\n  reading version 1" in text
    assert "broken.avsc is invalid:\n" in text
    assert text.endswith("The check has failed for Order.avsc, broken.avsc.\n")
    rows = run("check", *words, "--json", status=1)
    assert [row["result"] for row in rows] == ["incompatible", "invalid", "compatible"]
    assert "note" in rows[0]["reasons"][0]
    assert len(kafka.records("_schemas")) == before


def test_a_return_to_an_older_version_is_checked_against_the_latest(run):
    run("register", "a", avro(ID, NOTE))
    run("register", "a", avro(ID))
    assert "incompatible" in run("check", "a", avro(ID, NOTE), status=1)


def test_an_import_may_stay_at_a_version_that_the_latest_could_not_return_to(run):
    run("register", "orders-value", protos())
    newer = write("price.proto", PRICE % "int32" + " message Tax {}")
    run("register", "shop/price.proto", newer)
    assert "is already version 1 of shop/price.proto" in run("check", "orders-value", protos())
    run("check", "shop/price.proto", "api/shop/price.proto", status=1)


def test_a_file_is_checked_with_imports_that_are_not_registered(run, kafka):
    def results(path, status=0):
        rows = run("check", "orders-value", path, "--json", status=status)
        return [(row["result"], row["checked_by"]) for row in rows]

    remote, local = ("compatible", "registry"), ("compatible", "kbroker")
    assert results(protos()) == [remote, local, local]
    run("register", "orders-value", protos(order="int32 n = 3;"))
    before = len(kafka.records("_schemas"))
    assert results(protos(order="int32 n = 3;")) == [remote] * 3
    assert results(protos(item="string name = 2;")) == [remote, remote, local]
    changed = "string name = 2;"
    assert results(protos("string n = 3;", changed), 1)[2] == ("incompatible", "kbroker")
    assert results(protos("Unknown n = 3;", changed), 1)[2] == ("invalid", "kbroker")
    assert results(protos(cents="string"), 1)[0] == ("incompatible", "registry")
    assert len(kafka.records("_schemas")) == before
    run("level", "orders-value", "--set=none")
    assert results(protos("string n = 3;", changed))[2] == local


def test_a_registry_without_a_check_of_all_versions_is_checked_at_its_level(run, monkeypatch):
    def request(self, method, path, body=None, real=Decoder.request):
        return (404, {}) if path.startswith("/compatibility") else real(self, method, path, body)

    run("register", "a", avro(ID))
    run("register", "a", avro(ID, NOTE | {"default": ""}))
    monkeypatch.setattr(Decoder, "request", request)
    assert "is compatible with a (checked by kbroker)" in run("check", "a", avro(ID, NOTE))
    run("level", "a", "--set=BACKWARD_TRANSITIVE")
    assert "reading version 1" in run("check", "a", avro(ID, NOTE), status=1)


def test_a_subject_of_another_context_does_not_count_as_registered(run):
    run("register", ":.team:a", avro(ID))
    assert run("register", "a", avro(ID), "--json")[0]["new"]
    assert [row["subject"] for row in run("list", "--json")] == [":.team:a", "a"]


def test_a_level_is_set_and_cleared(run):
    assert sorted(schemas.LEVELS) == sorted(LEVELS)
    run("register", "a", avro(ID))
    assert run("level", "--global", "--set=full") == "The default level is FULL.\n"
    assert run("level", "a", "--set=none") == "The level of a is NONE.\n"
    for _ in range(2):
        assert run("level", "a", "--clear") == "The level of a is FULL, by default.\n"
    run("level", "--global", "--clear")
    assert run("level", "a", "--json") == {"subject": "a", "level": "BACKWARD", "inherited": True}
    assert "'typo' has no versions" in run("level", "typo")


def test_clearing_a_level_keeps_the_rest_of_the_config(run, registry):
    registry.request("PUT", "/config/a", {"compatibility": "NONE", "normalize": True})
    run("level", "--global", "--set=FULL")
    assert "The level of a is FULL, by default." in run("level", "a", "--clear")
    assert registry.request("GET", "/config/a")[1]["normalize"] is True


@pytest.mark.parametrize("subject", ["", "..", ":.team:", "\udcff"])
def test_a_name_that_is_not_one_subject_changes_nothing(run, kafka, subject):
    for words in (("level", subject, "--set=NONE"), ("delete", subject)):
        assert "subject" in run(*words, status=1)
    run("register", "a", avro(), subject, avro(), status=1)
    assert run("list", "--json") == []
    assert run("level", "--global", "--json")["level"] == "BACKWARD"


def test_versions_and_subjects_are_deleted_softly_or_permanently(run):
    run("register", "a", avro(ID), "b", write("int.avsc", '"int"'))
    run("register", "a", avro())
    assert run("delete", "a", "--version=1") == "Deleted version 1 of a.\n"
    text = run("delete", "missing", "a", status=1)
    assert text == "Deleted 1 version of a.\nkbroker: There is no subject 'missing'.\n"
    assert [row["deleted"] for row in run("list", "--deleted", "--json")] == [True, False]
    rows = run("delete", "a", "b", "missing", "--permanent", "--if-exists", "--json")
    assert [row["versions"] for row in rows] == [[1, 2], [1], []]
    assert run("list", "--deleted", "--json") == []


def test_a_permanent_deletion_that_fails_halfway_says_so(run):
    run("register", "orders-value", protos())
    assert "references exist" in run("delete", "shop/item.proto", status=1)
    run("delete", "orders-value")
    assert "only soft-deleted" in run("delete", "shop/item.proto", "--permanent", status=1)


def test_a_deletion_at_a_terminal_needs_a_yes(run, shell, monkeypatch):
    run("register", "a", avro(), "b", avro())
    monkeypatch.setattr(schemas.subjects, "is_attended", lambda: True)
    assert "Nothing was deleted" in shell.run("schemas", "delete", "a", typed="\n", status=1)
    assert "Deleted" in shell.run("schemas", "delete", "a", typed="y\n")
    assert "Deleted" in shell.run("schemas", "delete", "b", "--yes")


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["Order.avsc"], "Give a subject before each file"),
        (["a", "missing.avsc"], "No such file"),
        (["a", "order.txt"], "--type AVRO"),
        (["a", "order.json"], "If it is Avro, give --type AVRO."),
        (["a", "Order.avsc", "--reference=Item"], "NAME=SUBJECT"),
    ],
)
def test_a_mistake_with_files_is_named(run, words, message):
    write("order.json", Path(avro(ID)).read_text())
    assert message in run("register", *words, status=1)
    run("register", "a", "order.json", "--type=avro")


def test_a_file_with_a_byte_order_mark_and_crlf_is_the_same_schema(run):
    run("register", "a", write("a.proto", "// a\nmessage A {}\n"))
    Path("b.proto").write_text("// a\nmessage A {}\n", encoding="utf-16", newline="\r\n")
    assert "already version 1" in run("register", "a", "b.proto")


def test_a_wrong_url_is_an_error_and_not_an_empty_registry(run, kafka):
    url = f"--registry-url={kafka.registry_url}/wrong"
    for words in (["list"], ["check", "a", avro()], ["delete", "a", "--if-exists"]):
        assert "404" in run(*words, url, status=1)


def test_the_login_comes_from_the_url_the_variable_or_a_clients_file(run, monkeypatch):
    monkeypatch.setenv("KBROKER_REGISTRY_LOGIN", "app:secret")
    with broker(registry=True) as kafka:
        monkeypatch.setenv("SCHEMA_REGISTRY_URL", url := kafka.registry_url)
        run("register", "a", avro(ID))
        monkeypatch.delenv("KBROKER_REGISTRY_LOGIN")
        for words in (["list"], ["check", "a", avro()], ["delete", "a", "b"]):
            assert run(*words, status=1).count("needs the right USER:PASSWORD") == 1
        wrong = run("list", f"--registry-url={url.replace('//', '//app:guess@')}", status=1)
        assert "guess" not in wrong
        run("check", "a", avro(), f"--registry-url={url.replace('//', '//app:secret@')}")
        config = write("client.properties", "basic.auth.user.info=app:secret")
        assert run("delete", "a", f"--command-config={config}") == "Deleted 1 version of a.\n"


def test_a_reference_to_the_latest_version_of_a_missing_subject_is_named(registry):
    body = {"schema": '"Item"', "references": [{"name": "Item", "subject": "item", "version": -1}]}
    verdict = subjects.Subjects(registry.request).check("order", body)
    assert verdict == ("invalid", ["Invalid schema: reference 'Item': 'item' has no versions."])
