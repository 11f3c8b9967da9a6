import time

import pytest

from kbroker.drills.printed import LINE_MAX, error_in

JAVA = """\
Exception in thread "main" org.apache.kafka.common.KafkaException: Failed to construct
\tat org.apache.kafka.clients.consumer.KafkaConsumer.<init>(KafkaConsumer.java:830)
Caused by: org.apache.kafka.common.config.ConfigException: No resolvable bootstrap urls
\tat org.apache.kafka.clients.ClientUtils.parse(ClientUtils.java:103)
\t... 8 more
"""
SPRING = """\
Error starting ApplicationContext.
***************************
APPLICATION FAILED TO START
***************************

Description:

Web server failed to start. Port 8080 was already in use.

Action:

Identify and stop the process that's listening on port 8080.
"""
NODE = """\
node:events:502
      throw er; // Unhandled 'error' event
      ^

Error: connect ECONNREFUSED 127.0.0.1:5432
    at TCPConnectWrap.afterConnect [as oncomplete] (node:net:1611:16) {
  errno: -111,
  code: 'ECONNREFUSED'
}

Node.js v20.20.2
npm error Lifecycle script `start` failed with error:
"""
GO = """\
panic: dial tcp 127.0.0.1:6379: connect: connection refused

goroutine 1 [running]:
main.main()
\t/src/main.go:21 +0x1c4
exit status 2
"""
PYTHON = """\
Traceback (most recent call last):
  File "billing.py", line 3, in <module>
    url = os.environ["DATABASE_URL"]
KeyError: 'DATABASE_URL'
"""


@pytest.mark.parametrize(
    ("printed", "error"),
    [
        (JAVA, "org.apache.kafka.common.config.ConfigException: No resolvable bootstrap urls"),
        (SPRING, "Web server failed to start. Port 8080 was already in use."),
        (NODE, "Error: connect ECONNREFUSED 127.0.0.1:5432"),
        (GO, "panic: dial tcp 127.0.0.1:6379: connect: connection refused"),
        (PYTHON, "KeyError: 'DATABASE_URL'"),
        (f"{PYTHON}Closing the consumer\n", "KeyError: 'DATABASE_URL'"),
        (f"{PYTHON}cannot go on without a database\n", "cannot go on without a database"),
        ("\x1b[31mERROR\x1b[0m no such table\r\nbye\r\n", "ERROR no such table"),
        (PYTHON + "handled a record\n" * 30 + "no database\n", "no database"),
        ("a call has failed\n" + "handled a record\n" * 30, "handled a record"),
        ("starting\nno database\n", "no database"),
        ("  only indented\n", "only indented"),
        ("\n\n", ""),
    ],
)
def test_the_error_of_a_program_is_found_among_its_last_lines(printed, error):
    assert error_in(printed.encode()) == error


def test_a_long_error_is_cut_and_undecodable_bytes_do_no_harm():
    assert error_in(b"\xff" * 1000) == "\ufffd" * LINE_MAX + "... (700 more characters)"


def test_a_long_line_of_brackets_is_searched_in_linear_time():
    began_s = time.process_time()
    error_in(b"(" * 60_000)
    assert time.process_time() - began_s < 1
