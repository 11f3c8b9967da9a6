"""The benchmark: Apache Kafka and kbroker in turn, on the same work, in one go.

python -m tests.bench                    every row, three rounds
python -m tests.bench --preset quick     small sizes, one round: does it work at all?
python -m tests.bench --rows start,single --rounds 5
python -m tests.bench --rows growth-log --size log_bytes=2e9 --json results.json
python -m tests.bench --rows produce-50,fetch-50,metadata-50 --kfake --python python3.11
python -m tests.bench --plots docs/plots results.json
"""
