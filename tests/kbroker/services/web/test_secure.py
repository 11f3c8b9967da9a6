"""The console and the metrics of a broker that requires TLS, a login and ACLs."""

import json

import pytest

from kbroker.broker.metrics.families import GROUPS_UP

from .serving import SMALL, Served, fetch, started


@pytest.fixture(scope="module")
def secrets(tmp_path_factory):
    return tmp_path_factory.mktemp("secure") / "secrets"


@pytest.fixture(scope="module")
def variables(secrets):
    options = ["--listen=127.0.0.1:0", f"--data={secrets.parent}/data", "--topic=t", SMALL]
    secure = ["--secure", f"--secure-dir={secrets}"]
    with started("serve", *secure, "--console", "--metrics=0", *options) as found:
        yield found


def call(url, name, **fields):
    token = url.partition("#token=")[2]
    response = fetch(url, f"/api/{name}", json.dumps(fields), Authorization=f"Bearer {token}")
    assert response[0] == 200, response
    return json.loads(response[1])


def console_of(user, variables, secrets):
    bootstrap = f"--bootstrap={variables['KAFKA_BOOTSTRAP_SERVERS']}"
    login = f"--command-config={secrets}/{user}.properties"
    return started("console", bootstrap, login, ready="url")


def test_the_brokers_own_console_and_metrics_need_no_login(variables):
    url, served = variables["KBROKER_CONSOLE_URL"], Served(variables)
    call(url, "records.produce", topic="t", record=["k", "v"])
    assert len(call(url, "records", topic="t")["rows"]) == 1
    for page in ("cluster", "topics", "groups", "transactions"):
        assert call(url, page)["warnings"] == []
    assert served.total("messagesin_total", topic="t") == 1
    assert f"{GROUPS_UP.name} 1" in fetch(served.url, "/metrics")[1]
    assert fetch(served.url, "/ready")[0] == 200


@pytest.mark.slow
@pytest.mark.parametrize(("user", "topics"), [("admin", ["t"]), ("alice", [])])
def test_a_separate_console_has_the_rights_of_its_user(variables, secrets, user, topics):
    with console_of(user, variables, secrets) as found:
        assert [row["name"] for row in call(found["url"], "topics")["rows"]] == topics
        assert bool(call(found["url"], "cluster")["warnings"]) == (user == "alice")
        assert call(found["url"], "groups")["rows"] == []
