"""The first page of `kbroker open` in a browser."""

import subprocess
import sys
from contextlib import closing

from confluent_kafka import Producer

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.testing import broker
from kbroker.testing.report import sections
from tests.kbroker.testing.failed_tests import begin_test

from .browser import click, off_screen, shows


def test_a_kept_file_opens_on_its_timeline_which_links_to_records(browser, tmp_path, monkeypatch):
    monkeypatch.setenv("KBROKER_TEST_KEEP_DIR", str(tmp_path))
    with broker(["t"]) as kafka:
        kafka.produce("t", ["an earlier test's"])
        begin_test(monkeypatch)
        producer = Producer(kafka.client_settings())
        producer.produce("t", b"<b>tea</b>" * 50)
        assert producer.flush(TIMEOUT_S) == 0
        del producer
        list(sections("test_<i>it</i>"))
    command = [sys.executable, "-m", "kbroker", "open", *tmp_path.iterdir()]
    with (
        closing(browser.new_page(viewport={"width": 900, "height": 700})) as page,
        subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process,
    ):
        try:
            page.goto(process.stdout.readline().split()[1])
            for text in ("test_<i>it</i> failed", "t: 1 record", "value <b>tea</b>"):
                shows(page, text)
            assert page.get_by_text("produce(topic").count() == 0
            click(page, "Show 2 rows from before this test")
            shows(page, "produce(topic")
            assert off_screen(page) == []
            page.get_by_role("link", name="records").last.click()
            shows(page, "Partitions")
            shows(page, "<b>tea</b>")
        finally:
            process.terminate()
