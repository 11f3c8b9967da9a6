import os
import sys

import pytest

from kbroker.system.usage import slowdown_meter, this_machine
from kbroker.system.usage.interface import Machine

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")

GB = 1 << 30
NEW = {"cpu.max": "150000 100000", "memory.max": 3 * GB, "memory.current": 2 * GB}
NEW |= {"memory.stat": f"active_file 5\ninactive_file {GB}"}
OLD = {
    "cpu,cpuacct/cpu.cfs_quota_us": 150000,
    "cpu,cpuacct/cpu.cfs_period_us": 100000,
    "memory/memory.limit_in_bytes": 3 * GB,
    "memory/memory.usage_in_bytes": 2 * GB,
    "memory/memory.stat": f"inactive_file 5\ntotal_inactive_file {GB}",
}
OLD_GROUPS = "4:memory:/docker/a\n2:cpu,cpuacct:/docker/a"
ABOVE = {f"pod/{name}": text for name, text in NEW.items()} | {"pod/a/cpu.max": "max 100000"}
LIMITED, WHOLE = Machine(1.5, 2 * GB), Machine(4, 8 * GB)


@pytest.mark.parametrize(
    ("groups", "files", "expected"),
    [
        ("0::/", NEW, LIMITED),
        ("0::/pod/a", ABOVE, LIMITED),
        (OLD_GROUPS, OLD, LIMITED),
        ("0::/", NEW | {"cpu.max": "max 100000", "memory.max": "max"}, WHOLE),
        (OLD_GROUPS, OLD | {"cpu,cpuacct/cpu.cfs_quota_us": -1}, Machine(4, 2 * GB)),
        ("", {}, WHOLE),
    ],
)
def test_the_tightest_limit_of_the_machine_and_the_control_groups_counts(
    tmp_path, monkeypatch, groups, files, expected
):
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 1, 2, 3}, raising=False)
    texts = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
    texts |= {"proc/self/cgroup": groups, "proc/meminfo": f"MemFree: 1 kB\nMemAvailable: {8 << 20}"}
    for name, text in texts.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n" if text else "")
    assert this_machine(tmp_path) == expected


def test_without_proc_no_memory_is_known_to_be_free(tmp_path):
    assert this_machine(tmp_path).free_bytes == 0


def test_the_slowdown_is_that_since_the_meter_was_made_and_1_without_figures(tmp_path):
    assert slowdown_meter(tmp_path)() == 1
    (path := tmp_path / "proc/thread-self/schedstat").parent.mkdir(parents=True)
    path.write_text("1000 50000 7\n")
    meter = slowdown_meter(tmp_path)
    path.write_text("3000 56000 9\n")
    assert meter() == 4
