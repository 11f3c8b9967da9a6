"""Photographs the console's pages: python -m tests.interop.web.screenshots FOLDER.

docs/plots/console.png is its records.png.
"""

import json
import random
import sys
import time
from contextlib import closing

from confluent_kafka import Consumer, Producer

from tests.kbroker.services.web.serving import SMALL, started

from .browser import chromium

PAGES = {
    "records": "records?topic=orders&live=true",
    "search": "records?topic=orders&search=tea&field=total&operator=is+less+than&operand=5",
    "record": "record?topic=orders&partition=0&offset=1",
    "cluster": "cluster",
    "topics": "topics",
    "requests": "requests",
    "group": "group?group=billing",
}


def write_orders(producer, rng, count):
    for number in range(count):
        order = {
            "item": rng.choice(["tea", "coffee", "cocoa", "mate"]),
            "total": rng.randrange(200, 9000) / 100,
            "paid": rng.random() < 0.8,
        }
        producer.produce(
            "orders",
            json.dumps(order),
            f"customer-{rng.randrange(100, 999)}",
            headers={"source": rng.choice(["web", "app"])},
            timestamp=int(time.time() * 1000) - 437 * (count - number),
        )
    producer.flush()


def main(folder):
    options = ["--port=0", "--console", "--control=0", "--topic=orders:3", "--topic=payments:6"]
    with started("cluster", "start", *options, SMALL) as served, chromium() as browser:
        config = {"bootstrap.servers": served["KAFKA_BOOTSTRAP_SERVERS"], "client.id": "shop"}
        producer, rng = Producer(config), random.Random(1)
        write_orders(producer, rng, 4000)
        page = browser.new_page(viewport={"width": 1280, "height": 660})
        page.goto(served["KBROKER_CONSOLE_URL"])
        group = {"group.id": "billing", "auto.offset.reset": "earliest"}
        with closing(Consumer(config | group)) as consumer:
            consumer.subscribe(["orders"])
            consumer.consume(4000, 60)
            consumer.commit(asynchronous=False)
            for name, route in PAGES.items():
                page.goto(f"{page.url.partition('#')[0]}#/{route}")
                page.wait_for_timeout(1000)
                page.screenshot(path=f"{folder}/{name}.png")
            page.keyboard.press("t")
            for _ in range(4):
                write_orders(producer, rng, rng.randrange(300))
                page.wait_for_timeout(2000)
            page.screenshot(path=f"{folder}/dark.png")


if __name__ == "__main__":
    main(sys.argv[1])
