"""Measures kbroker, Apache Kafka and kfake in turn, and writes the tables of two pages.

python -m tests.bench --write                  measure all parts, and rewrite their tables
python -m tests.bench --write start failover   only these parts
python -m tests.bench --quick --only kbroker   small sizes, one round: does it work at all?
python -m tests.bench --rows growth-log --size log_bytes=2e9 --rounds 5
"""

# needs: java openssl kcat gcc
