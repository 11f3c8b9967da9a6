"""Times `kbroker schemas` with many subjects, beside curl: `python -m tests.bench.subjects`.

curl sends the fewest requests that do the job, from one process over one connection. Each figure is
the CPU time of the client and the broker together.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from kbroker.testing import broker

from .process_stats import cpu_s

SUBJECTS = 1000


def main() -> None:
    with tempfile.TemporaryDirectory() as folder, broker(registry=True) as kafka:
        url, command = kafka.registry_url, [sys.executable, "-m", "kbroker", "schemas"]

        def compare(title: str, words: list[str], curl: list[str]) -> None:
            ours = _cpu_s([*command, *words, f"--registry-url={url}"], folder)
            theirs = _cpu_s(["curl", "--fail", "--fail-early", "--silent", *curl], folder)
            print(
                f"{title:<10} {ours:6.2f} s, curl {theirs:6.2f} s, ratio {ours / theirs:5.1f}",
                flush=True,
            )

        def posts(path: str, files: list[str]) -> list[str]:
            requests = (["--next", "-sf", "--json", f"@{e}.body", url + path % e] for e in files)
            return [word for each in requests for word in each][1:]

        ours, theirs = ([f"{side}{n}" for n in range(SUBJECTS)] for side in "ab")
        pairs = [word for name in ours for word in (name, f"{name}.avsc")]
        _write_schemas(folder, ours + theirs, field_count=10)
        compare("register", ["register", *pairs], posts("/subjects/%s/versions", theirs))
        deletions = [f"{url}/subjects/{name}" for name in theirs]
        _cpu_s(["curl", "-sf", "-XDELETE", *deletions], folder)
        compare("list", ["list"], [f"{url}/subjects"])
        compare("versions", ["versions"], [f"{url}/schemas"])
        compare("show", ["show", ours[0]], [f"{url}/subjects/{ours[0]}/versions/latest"])
        _write_schemas(folder, ours, field_count=9)
        compare("check", ["check", *pairs], posts("/compatibility/subjects/%s/versions", ours))


def _write_schemas(folder: str, names: list[str], field_count: int) -> None:
    fields = [{"name": f"f{n}", "type": "string"} for n in range(field_count)]
    for name in names:
        schema = json.dumps({"type": "record", "name": name, "fields": fields})
        Path(folder, f"{name}.avsc").write_text(schema)
        Path(folder, f"{name}.body").write_text(json.dumps({"schema": schema}))


def _cpu_s(command: list[str], folder: str) -> float:
    before = cpu_s(os.getpid())
    subprocess.run(command, cwd=folder, stdout=subprocess.DEVNULL, check=True)
    return cpu_s(os.getpid()) - before


if __name__ == "__main__":
    main()
