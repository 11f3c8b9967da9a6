"""Tries a built `kbroker`: a record through each codec and each schema format, over TLS.

The builds of the archive, the image and the wheels run it before they keep their result. It needs
only the standard library.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

CODECS = ("gzip", "snappy", "lz4", "zstd")
SCHEMAS = {
    "AVRO": '{"type": "record", "name": "R", "fields": [{"name": "item", "type": "string"}]}',
    "JSON": '{"type": "object", "properties": {"item": {"type": "string"}}}',
    "PROTOBUF": 'syntax = "proto3"; import "google/type/date.proto"; message R {string item = 1;}',
}
TOPIC = "orders"
# The builder's own settings must neither break the test nor direct it to another broker.
SETTING_PREFIXES = ("KAFKA_", "KBROKER_", "SCHEMA_REGISTRY_")
TIMEOUT_S = 300


def start_broker(program: Path) -> None:
    """Run this script again, as the command of `kbroker run`."""
    environment = {k: v for k, v in os.environ.items() if not k.startswith(SETTING_PREFIXES)}
    environment["no_proxy"] = "*"
    lines = [{"subject": kind, "type": kind, "schema": text} for kind, text in SCHEMAS.items()]
    with tempfile.TemporaryDirectory() as work:
        seed = Path(work, "seed.jsonl")
        seed.write_text("\n".join(map(json.dumps, lines)), encoding="utf-8")
        options = ["--secure", f"--seed={seed}", f"--topic={TOPIC}:1"]
        options += [f"--{each}=127.0.0.1:0" for each in ("registry", "console", "metrics")]
        client = (sys.executable, __file__, "--client", str(program))
        printed = run(program, "run", *options, "--", *client, environment=environment)
    expected = [{"item": name} for name in (*CODECS, *SCHEMAS)]
    if [json.loads(line) for line in printed.splitlines()] != expected:
        raise ValueError(f"the records {expected} were read back as {printed!r}")


def write_and_read(program: Path) -> None:
    """Write a record with each codec and each schema, and print what is read back."""
    options = {codec: f"--compression={codec}" for codec in CODECS}
    options |= {kind: f"--value-subject={kind}" for kind in SCHEMAS}
    for name, option in options.items():
        run(program, "produce", TOPIC, option, text=json.dumps({"item": name}))
    print(run(program, "consume", TOPIC, "--from-beginning", "--until-end", "--decode"), end="")


def run(*command: str | Path, text: str = "", environment: dict[str, str] | None = None) -> str:
    """Return a command's output. Its standard error is shown only if it fails."""
    done = subprocess.run(
        list(map(str, command)),
        input=text,
        env=environment,
        capture_output=True,
        encoding="utf-8",
        errors="replace",
        timeout=TIMEOUT_S,
        check=False,
    )
    if done.returncode != 0:
        sys.stderr.write(done.stderr)
    done.check_returncode()
    return done.stdout


def main() -> None:
    parser = argparse.ArgumentParser(prog="packaging/smoke_test.py", description=__doc__)
    parser.add_argument("program", type=Path, metavar="PROGRAM")
    parser.add_argument("--client", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    step = write_and_read if arguments.client else start_broker
    try:
        step(arguments.program.absolute())
    except (OSError, ValueError, subprocess.SubprocessError) as error:
        sys.exit(f"The built program does not work: {error}")


if __name__ == "__main__":
    main()
