"""Which mounted files the start copies, runs and reports, and what it does if it cannot."""

import os

import pytest

from kbroker.config.files.properties import load_properties
from kbroker.container.start import mounted

from .containers import warnings

SHARED = "/mnt/shared/config/server.properties"
INIT = "/docker-entrypoint-initdb.d"


@pytest.mark.parametrize(
    "directory",
    [
        *("/opt/kafka/config", "/opt/kafka/config/kraft", "/opt/kafka/libs"),
        *("/opt/bitnami/kafka/config", "/opt/bitnami/kafka/config/kraft"),
        *("/opt/bitnami/kafka/libs", "/bitnami/kafka/conf", "/bitnami/kafka/config"),
        *("/etc/kafka/docker", "/usr/share/java/kafka"),
    ],
)
def test_a_controllers_file_is_reported_in_each_directory_of_another_image(
    container, caplog, directory
):
    container.write(f"{directory}/controller.properties", "a=b")
    mounted.report_unread(None)
    assert f"does not read {directory}/controller.properties. " in warnings(caplog)
    assert f"mount it as {SHARED} " in warnings(caplog)


@pytest.mark.parametrize(
    ("path", "is_reported"),
    [
        *[("/etc/confluent/docker", True), ("/etc/kafka/docker/configureDefaults", True)],
        *[("/etc/kafka/docker/launch", True), ("/opt/bitnami/scripts/kafka/run.sh", True)],
        *[("/usr/bin/create-topics.sh", True), ("/etc/kafka/secrets", False)],
    ],
)
def test_only_the_mounts_of_other_default_commands_are_reported(
    container, caplog, path, is_reported
):
    container.mount(path)
    mounted.report_unused_mounts()
    assert (f"does not use {path}. " in warnings(caplog)) == is_reported


def test_configure_merges_the_shared_file_which_then_counts_as_read(container, caplog):
    container.mount(SHARED, "num.partitions=2\n")
    target = container.path("/etc/kafka/kafka.properties")
    assert container.status("configure", target, KAFKA_BROKER_RACK="a") == 0
    assert load_properties(str(target))["log.dirs"] == "/var/lib/kafka/data"
    config = container.start("serve", target)
    assert (config.num_partitions, config.broker_rack, warnings(caplog)) == (2, "a", "")
    assert f"reading {target}" in caplog.text


def test_configure_says_what_to_mount_if_it_cannot_write(container, capsys):
    assert container.status("configure", container.path("/missing/file")) == 1
    assert f"Mount a file of your own as {SHARED}." in capsys.readouterr().err


def test_a_command_that_names_the_copy_of_a_mounted_file_reads_that_file(container, caplog):
    container.mount(SHARED, "num.partitions=2\n")
    assert container.status("setup") == 0
    assert not hasattr(container, "config")  # no broker has started
    config = container.start("serve", container.path("/opt/kafka/config/server.properties"))
    assert (config.num_partitions, warnings(caplog)) == (2, "")


def test_a_stock_file_that_is_mounted_is_read_whole(container):
    stock = container.path("/etc/kafka/server.properties").read_text()
    for path in ("/bitnami/kafka/config/server.properties", SHARED):
        container.mount(path, stock)
        assert container.start().static["log.dirs"] == "/tmp/kraft-combined-logs"


def test_bitnamis_edited_file_comes_before_wurstmeisters(container):
    container.append("/opt/kafka/config/server.properties", "num.partitions=2\n")
    container.append("/opt/bitnami/kafka/config/server.properties", "num.partitions=3\n")
    assert container.start().num_partitions == 3


def test_the_directory_for_bitnamis_mounts_may_be_the_one_that_gets_the_copies(container):
    file = container.write("/opt/bitnami/kafka/config/store", "")
    before = file.stat().st_ino
    assert container.status("setup", KAFKA_MOUNTED_CONF_DIR="/opt/bitnami/kafka/config/") == 0
    assert file.stat().st_ino == before


@pytest.mark.parametrize(("mount", "text"), [("certs", "old"), ("cert", "new")])
def test_a_file_in_a_mounted_directory_is_kept_but_a_missing_one_is_added(container, mount, text):
    container.write("/proc/self/mountinfo", f"2 1 0:1 / /opt/kafka/config/{mount} rw\n")
    kept = container.write("/opt/kafka/config/certs/a", "old")
    for name in "ab":
        container.write(f"/mnt/shared/config/certs/{name}", "new")
    assert container.status("setup") == 0
    assert (kept.read_text(), kept.with_name("b").read_text()) == (text, "new")


def test_a_file_that_cannot_be_copied_gets_a_warning(container, caplog):
    container.write("/mnt/shared/config/certs/a", "")
    container.write("/opt/kafka/config/certs", "a file")
    container.start()
    assert "cannot copy /mnt/shared/config/certs/a to /opt/kafka/config/certs/a" in warnings(caplog)


@pytest.mark.parametrize("directory", [INIT, "/mnt/shared/config", "/bitnami/kafka/config"])
def test_mounted_settings_or_scripts_that_cannot_be_listed_end_the_start(
    container, capsys, directory
):
    container.path(directory).parent.mkdir(parents=True, exist_ok=True)
    container.path(directory).symlink_to(container.path(directory))
    assert container.status("run") == 1
    assert f"Cannot read {directory}" in capsys.readouterr().err


def test_another_directory_that_cannot_be_listed_gets_a_warning(container, caplog):
    container.path("/etc").mkdir(exist_ok=True)
    container.path("/etc/kafka-rest").symlink_to(container.path("/etc/kafka-rest"))
    container.start()
    assert "ignoring the files in /etc/kafka-rest" in warnings(caplog)


def test_an_executable_init_script_runs_with_its_own_interpreter(container, caplog, capfd):
    container.write(f"{INIT}/a.txt", "")
    script = container.write(f"{INIT}/b.sh", "#!/bin/cat\nexit 3\n")
    script.chmod(0o755)
    assert container.status("setup") == 0
    assert "exit 3" in capfd.readouterr().out
    assert f"running {script}" in caplog.text
    assert container.path("/bitnami/kafka/.user_scripts_initialized").exists()


def test_a_start_without_init_scripts_does_not_count_as_the_first(container):
    container.start()
    container.write(f"{INIT}/a.sh", "exit 3")
    assert container.status("setup") == 1


def test_init_scripts_whose_run_cannot_be_recorded_get_a_warning(container, caplog):
    container.write(f"{INIT}/a.sh", "")
    container.write("/bitnami", "a file")
    container.start()
    assert warnings(caplog).startswith("the next start will run these scripts again")


def test_a_jaas_file_that_a_key_names_comes_before_bitnamis(container):
    mount = container.write("/bitnami/kafka/config/kafka_jaas.conf", "")
    assert container.start().kbroker_jaas_file == str(mount)
    assert container.start(KAFKA_KBROKER_JAAS_FILE="/own").kbroker_jaas_file == "/own"


@pytest.mark.parametrize(
    ("variables", "is_own", "is_writable", "flags", "status"),
    [
        ({"KAFKA_LOG_DIR": "/a"}, False, False, 0, 1),
        ({"KAFKA_LOG_DIRS": "/${a}", "KAFKA_METADATA_LOG_DIR": "/a"}, False, False, 0, 1),
        ({"KAFKA_LOG_DIRS": "/${a}"}, False, False, 0, 0),
        ({}, True, False, 0, 0),
        ({}, False, True, 0, 0),
        ({}, False, False, os.ST_RDONLY, 0),
    ],
)
def test_another_user_is_advised_only_for_a_directory_that_this_user_could_write(
    container, monkeypatch, variables, is_own, is_writable, flags, status
):
    owner = container.root.stat().st_uid
    monkeypatch.setattr(os, "geteuid", lambda: owner if is_own else owner + 1)
    monkeypatch.setattr(os, "access", lambda _, mode: is_writable and mode == os.W_OK | os.X_OK)
    monkeypatch.setattr(os, "statvfs", lambda _: os.statvfs_result((0,) * 8 + (flags, 0)))
    assert container.status("run", **variables) == status
