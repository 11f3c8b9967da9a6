"""kbroker's own Kafka client, on Trio. It works with any broker since Kafka 3.0.

The commands, the image's scripts, the test operations, the drills and the HTTP services use it.
Nodes also use its connections to reach each other. It is not a public API.

`connection` and `cluster` reach the brokers. On them, `records/` reads and writes, `admin/` has the
administrative requests, and `spread/` copies a backlog. `record_json/` converts records to JSON.

A connection has one request in flight; every retry, wait and buffer is limited. Every failure is a
ClientError with one sentence for the person at the terminal.
"""
