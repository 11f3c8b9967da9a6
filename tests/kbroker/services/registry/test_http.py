"""Media types, and the requests that Confluent's registry refuses but kbroker tolerates."""

import json

import pytest

from kbroker import testing
from kbroker.services.registry.api.app import registry_app
from kbroker.services.registry.state import State
from tests.kbroker.services.registry.clients import Http
from tests.kbroker.services.web.serving import started

V1 = "application/vnd.schemaregistry.v1+json"
VENDOR = "application/vnd.schemaregistry+json"
JSON = "application/json"
FORM = "application/x-www-form-urlencoded"  # curl's default
REGISTER = "POST /subjects/s/versions"
SCHEMA = {"schema": '"int"'}


class Registry:
    """The ASGI application, on a store without brokers."""

    def __init__(self, *, is_strict=False):
        self.state = State()
        self.state.writer = "test"
        self.app = registry_app(self, is_strict=is_strict)

    async def read(self, decide):
        return decide(self.state)

    async def change(self, decide):
        result, records = decide(self.state)
        for key, value in records:
            self.state.replay(key, value)
        return result

    async def send(self, request, body=None, **headers):
        """Return the status, the media type and the JSON of the response."""
        method, path = request.split(" ")
        pairs = [(k.replace("_", "-").encode(), v.encode()) for k, v in headers.items()]
        scope = {"type": "http", "method": method, "path": path, "raw_path": path.encode()}
        scope |= {"query_string": b"", "headers": [(b"host", b"localhost"), *pairs]}
        sent = []

        async def receive():
            return {"type": "http.request", "body": json.dumps(body).encode()}

        async def keep(message):
            sent.append(message)

        await self.app(scope, receive, keep)
        start, content = sent
        media_type = dict(start["headers"])[b"content-type"].decode()
        return start["status"], media_type, json.loads(content["body"])


REFUSED_BY_CONFLUENT = [
    (REGISTER, {}, {"content_type": FORM}, 415, 415),
    ("GET /subjects", {}, {"content_type": "text/plain"}, 415, 415),
    ("GET /subjects", {}, {"content_type": "json"}, 400, 400),
    (REGISTER, {}, {"accept": "text/html"}, 406, 406),
    ("GET /subjects", {}, {"accept": f"{JSON};q=x"}, 400, 400),
    (REGISTER, {"id": 0, "version": 0}, {}, 422, 42205),
    ("POST /subjects/new/versions", {"id": 0}, {}, 422, 42205),
    (REGISTER, {"schemaType": ""}, {}, 422, 42201),
    ("POST /subjects/s", {"schemaType": ""}, {}, 422, 42201),
    ("POST /compatibility/subjects/s/versions/1", {"schemaType": ""}, {}, 422, 42201),
]


@pytest.mark.parametrize(("target", "fields", "headers", "status", "code"), REFUSED_BY_CONFLUENT)
async def test_a_request_that_confluent_refuses_is_accepted_with_one_warning_unless_strict(
    caplog, target, fields, headers, status, code
):
    lenient, strict = Registry(), Registry(is_strict=True)
    for each in (lenient, strict):
        await each.send(REGISTER, SCHEMA)
    for _ in range(2):
        assert (await lenient.send(target, SCHEMA | fields, **headers))[:2] == (200, V1)
        found, _, error = await strict.send(target, SCHEMA | fields, **headers)
        assert (found, error["error_code"]) == (status, code)
    (warning,) = caplog.messages
    assert f"Confluent's registry 8.4.2 refuses with error {code}" in warning
    assert list(strict.state.subjects) == ["s"]


async def test_a_strict_registry_finds_a_known_schema_with_the_id_0_in_import_mode():
    registry = Registry(is_strict=True)
    await registry.send(REGISTER, SCHEMA)
    registry.state.replay({"keytype": "MODE", "subject": "s", "magic": 0}, {"mode": "IMPORT"})
    assert (await registry.send(REGISTER, SCHEMA | {"id": 0}))[2]["id"] == 1


async def test_each_kind_of_tolerated_request_has_its_own_warning(caplog):
    registry = Registry()
    for content_type in (FORM, "text/plain"):
        body = SCHEMA | {"id": 0, "schemaType": ""}
        await registry.send(REGISTER, body, content_type=content_type)
    assert len(caplog.messages) == 3


@pytest.mark.parametrize(
    ("target", "fields", "headers"),
    [
        *(
            (REGISTER, {}, {"content_type": each})
            for each in (V1, VENDOR, "Application/JSON; charset=utf-8", "application/octet-stream")
        ),
        (REGISTER, {}, {"content_type": "*/*"}),
        (REGISTER, {"id": -1, "version": 0, "schemaType": None}, {}),
        (REGISTER, {"schema": "", "schemaType": ""}, {}),  # the latest version supplies both
        ("POST /subjects/s", {"id": 0, "version": 0}, {}),
    ],
)
async def test_a_strict_registry_accepts_what_confluent_accepts(target, fields, headers):
    registry = Registry(is_strict=True)
    await registry.send(REGISTER, SCHEMA)
    assert (await registry.send(target, SCHEMA | fields, **headers))[2]["id"] == 1


@pytest.mark.parametrize(
    ("accept", "chosen"),
    [  # as Jersey 3.1 chooses for a resource with Confluent's annotations
        ("", V1),
        ("application/*", V1),
        (JSON, JSON),
        ("Application/JSON; charset=utf-8", JSON),
        (f"{JSON}, text/plain, */*", V1),
        (f"{JSON}, {VENDOR}", VENDOR),
        (f"{JSON}, {V1};q=0.5", JSON),
        (f"{JSON};q=0", JSON),
        ("text/html, image/gif, *; q=.2", V1),
        (f"{V1}, {VENDOR}; qs=0.9, {JSON}; qs=0.5", V1),
    ],
)
async def test_results_and_errors_have_the_media_type_that_the_client_prefers(accept, chosen):
    registry = Registry(is_strict=True)
    assert (await registry.send("GET /subjects", accept=accept))[:2] == (200, chosen)
    assert (await registry.send("GET /schemas/ids/1", accept=accept))[:2] == (404, chosen)
    assert (await registry.send(REGISTER, accept=accept, content_type=FORM))[:2] == (415, chosen)


@pytest.mark.parametrize("version", ["LATEST", "Latest", "%20latest%09", "+1", "01", "1%20"])
def test_every_route_reads_a_version_in_any_case_and_with_spaces(api, version):
    api.register("s", ["int"])
    path = f"/subjects/s/versions/{version}"
    assert api(f"GET {path}")["version"] == 1
    assert api(f"GET {path}/schema") == '["int"]'
    assert api(f"GET {path}/referencedby") == []
    assert api(f"POST /compatibility{path}", schema=["null"]) == {"is_compatible": False}
    assert api(f"DELETE {path}") == 1


def post_as_curl(url):
    headers = {"Content-Type": FORM}
    return Http(url).send(*REGISTER.split(), json.dumps(SCHEMA).encode(), **headers)


@pytest.mark.parametrize("start", [testing.broker, testing.cluster])
def test_the_registry_of_a_fixture_follows_kbroker_strict(start):
    with start(registry=True, settings={"kbroker.strict": "true"}) as kafka:
        assert post_as_curl(kafka.registry_url)["error_code"] == 415
        assert Http(kafka.registry_url).register("s", ["int"]) == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("key", "code"), [("strict=false", None), ("strict=true", 415), ("chaos=1", None)]
)
def test_the_registry_of_a_command_follows_kbroker_strict(key, code):
    words = "serve", "--listen=127.0.0.1:0", "--registry=0", f"--set=kbroker.{key}"
    with started(*words) as found:
        assert post_as_curl(found["SCHEMA_REGISTRY_URL"]).get("error_code") == code
