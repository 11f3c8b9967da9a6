"""One record at a time over a plain socket.

    python -m tests.bench.single HOST PORT TOPIC ACKS FIRST WARM_UP MEASURED

Prints JSON: milliseconds that the first FIRST took together, and the percentiles of MEASURED ones
that follow WARM_UP more. ACKS is -1 for all. HOST:PORT leads partition 0 of the topic.
"""

import gc
import json
import sys
import time

from tests.bench.findings import distribution
from tests.bench.frames import batch, check_produced, produce_frame
from tests.kit.unguarded import connect_unguarded

_RECORD_BYTES = 100


def main() -> None:
    host, port, topic = sys.argv[1], int(sys.argv[2]), sys.argv[3]
    acks, first, warm_up, measured = (int(argument) for argument in sys.argv[4:8])
    frame = produce_frame(topic, 0, batch(1, _RECORD_BYTES), acks)

    with connect_unguarded(host, port) as client:

        def send_one() -> None:
            check_produced(topic, client.exchange(frame))

        gc.disable()
        started = time.perf_counter()
        for _ in range(first):
            send_one()
        first_s = time.perf_counter() - started
        for _ in range(warm_up):
            send_one()
        times_ms = []
        for _ in range(measured):
            before = time.perf_counter_ns()
            send_one()
            times_ms.append((time.perf_counter_ns() - before) / 1e6)
    print(json.dumps({"first_ms": first_s * 1e3, "distribution": distribution(times_ms)}))


if __name__ == "__main__":
    main()
