"""A real Prometheus scrapes a broker, and a cluster while a node is killed in the console."""

import json
import shutil
import subprocess
from contextlib import contextmanager, suppress
from urllib.parse import urlencode, urlsplit

import pytest
from confluent_kafka import Producer
from playwright.sync_api import expect

from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import attempts
from tests.kbroker.harness.control.clients import send
from tests.kbroker.services.web.serving import fetch, started

from .browser import click, shows, submit


@contextmanager
def prometheus(folder, metrics_url):
    """Yield a function that waits until a query has a result."""
    assert shutil.which("prometheus") is not None, "prometheus is not on PATH"
    targets = [{"targets": [urlsplit(metrics_url).netloc]}]
    job = {"job_name": "kafka", "scrape_interval": "1s", "static_configs": targets}
    (folder / "prometheus.yml").write_text(json.dumps({"scrape_configs": [job]}))
    address = f"127.0.0.1:{free_ports(1)[0]}"

    def wait_for(query):
        path = f"/api/v1/query?{urlencode({'query': query})}"
        for _ in attempts(
            lambda: f"no result for {query} in:\n{fetch(metrics_url, '/metrics')[1]}",
            interval_s=0.2,
        ):
            with suppress(ConnectionError):  # it is still starting
                status, text, _ = fetch(f"http://{address}", path)
                if status == 200 and json.loads(text)["data"]["result"]:
                    return

    options = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", "--log.level=warn"]
    command = ["prometheus", f"--web.listen-address={address}", *options]
    with subprocess.Popen(command, cwd=folder) as process:
        try:
            yield wait_for
        finally:
            process.kill()


def produce(served):
    producer = Producer({"bootstrap.servers": served["KAFKA_BOOTSTRAP_SERVERS"], "log_level": 0})
    assert send(producer, "t", "value") is None


def test_prometheus_scrapes_a_broker(tmp_path):
    with (
        started("serve", "--listen=127.0.0.1:0", "--metrics=0", "--topic=t") as served,
        prometheus(tmp_path, served["KBROKER_METRICS_URL"]) as wait_for,
    ):
        produce(served)
        wait_for('kafka_server_brokertopicmetrics_messagesin_total{topic="t"} == 1')
        wait_for('kafka_network_requestmetrics_totaltimems{request="Produce",quantile="0.99"} > 0')
        wait_for("kafka_controller_kafkacontroller_activecontrollercount == 1")
        wait_for("kafka_server_kafkaserver_brokerstate == 3")
        wait_for('kafka_topic_partition_current_offset{topic="t"} == 1')
        wait_for('kafka_server_brokertopicmetrics_messagesinpersec{topic="t"} == 1')


@pytest.mark.full
def test_metrics_show_the_leader_and_isr_changes_when_a_node_is_killed(tmp_path, page):
    options = ["--nodes=3", "--port=0", "--topic=t:3", "--metrics=0", "--console", "--control=0"]
    with (
        started("cluster", "start", *options) as served,
        prometheus(tmp_path, served["KBROKER_METRICS_URL"]) as wait_for,
    ):
        produce(served)
        page.goto(served["KBROKER_CONSOLE_URL"])
        node = page.get_by_role("table").first.get_by_role("row").nth(2)
        leaders = node.get_by_role("cell").nth(3)
        expect(leaders).to_have_text("1")
        wait_for("sum(kafka_server_brokertopicmetrics_replicationbytesout_total) > 0")

        submit(page, "Kill node 2", "Kill")

        shows(page, "stopped")
        expect(leaders).to_have_text("0")
        wait_for('kbroker_node_up{node="2"} == 0')
        wait_for("sum(kafka_server_replicamanager_underreplicatedpartitions) == 3")
        wait_for("sum(kafka_server_replicamanager_isrshrinks_total) >= 2")
        wait_for("sum(kafka_controller_kafkacontroller_activecontrollercount) == 1")

        click(page, "Start node 2")

        wait_for("sum(kafka_server_replicamanager_isrexpands_total) >= 3")
        wait_for("sum(kafka_server_replicamanager_underreplicatedpartitions) == 0")
