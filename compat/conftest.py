"""Compatibility tests: stock clients and raw requests against one broker.

    pytest compat                        # kbroker of this checkout
    pytest compat --kafka 4.3            # the same as that release, with its jars and brokers
    pytest compat --broker apache        # Apache Kafka itself, to check the tests
    pytest compat --bootstrap HOST:PORT  # any broker that runs already

`-m 'not full'` leaves out the long tests. A missing tool is a failure, except with
`--bootstrap`: a test that needs Java, or a broker of its own, is then reported as not judged.
"""

from kbroker.compat.fixtures import *  # noqa: F403
