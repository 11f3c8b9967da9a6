"""The first page of `kbroker open` in a browser."""

import subprocess
import sys
from contextlib import closing

from confluent_kafka import Producer

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.testing import broker
from kbroker.testing.report import sections

from .browser import click, off_screen, shows


def test_a_kept_file_opens_on_its_timeline_which_links_to_records(browser, tmp_path, monkeypatch):
    monkeypatch.setenv("KBROKER_TEST_KEEP_DIR", str(tmp_path))
    with broker(["t"]) as kafka:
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
            assert off_screen(page) == []
            click(page, "records", "link")
            shows(page, "Partitions")
            shows(page, "<b>tea</b>")
        finally:
            process.terminate()
