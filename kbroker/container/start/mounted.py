"""The files that set-ups mount for other images: each is used as in that image, or reported."""

import contextlib
import filecmp
import logging
import os
import re
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError

from .stock_files import edits, stock_settings

if TYPE_CHECKING:
    from collections.abc import Iterator

ROOT = ""  # where the container's file system begins
APACHE_FILE: Final = "/mnt/shared/config/server.properties"
CONFLUENT_FILE: Final = "/etc/kafka/kafka.properties"
BITNAMI_VARIABLE: Final = "KAFKA_MOUNTED_CONF_DIR"
_APACHE_CONFIG: Final = "/opt/kafka/config"
_BITNAMI_CONFIG: Final = "/opt/bitnami/kafka/config"
BITNAMI_JAAS: Final = f"{_BITNAMI_CONFIG}/kafka_jaas.conf"
_INIT_SCRIPTS: Final = "/docker-entrypoint-initdb.d"
_INIT_DONE: Final = "/bitnami/kafka/.user_scripts_initialized"
# The images read these files from these directories. Others, such as stores, are named by keys.
_SETTINGS: Final = re.compile(r"(server|broker|controller)\.properties")
_OF_JAVA: Final = re.compile(r".*log4j.*|.*\.(template|jar)|kafka-rest\.properties")
_DIRECTORIES: Final = (
    *(_APACHE_CONFIG, f"{_APACHE_CONFIG}/kraft", _BITNAMI_CONFIG, f"{_BITNAMI_CONFIG}/kraft"),
    *("/etc/kafka", "/etc/kafka/kraft", "/etc/kafka/docker", "/etc/confluent/docker"),
    *("/bitnami/kafka/conf", "/opt/bitnami/kafka/conf", "/etc/kafka-rest"),
    *("/opt/kafka/libs", "/opt/bitnami/kafka/libs", "/usr/share/java/kafka"),
)
# The default commands of the other images run or write these.
_OF_COMMANDS: Final = re.compile(
    r"/etc/confluent/docker(/[\w-]+)?|/etc/kafka/docker/(configure\w*|launch|bash-config)"
    r"|/opt/(bitnami/scripts|overrides)(/.*)?|/usr/bin/(start-kafka|create-topics)\.sh"
    r"|/etc/kafka/kafka\.properties"
)

log = logging.getLogger("kbroker.image")


def existing(path: str) -> str | None:
    """Return the path under which a file of the container can be opened, if there is one."""
    return ROOT + path if os.path.exists(ROOT + path) else None


def bitnami_file(name: str) -> str | None:
    """Return a file in the directory that Bitnami's image has for mounts, if it exists."""
    return existing(f"{_bitnami_directory()}/{name}")


def default_file() -> str | None:
    """Return the file that the default command reads. Raises ConfigError or UserError."""
    for source, _ in _copies():
        _check_readable(source)
    if found := existing(APACHE_FILE) or bitnami_file("server.properties"):
        return found
    paths = (existing(f"{each}/server.properties") for each in (_BITNAMI_CONFIG, _APACHE_CONFIG))
    return next((path for path in paths if path and _is_users(path)), None)


def copy_files() -> None:
    """Copy mounted files to where keys and commands expect them, as the two images do."""
    for source, target in _copies():
        for directory, _, names in os.walk(ROOT + source):
            inner = directory.removeprefix(ROOT + source)
            for name in () if "/.." in inner else names:  # Kubernetes keeps its versions in ..DATE
                _copy(f"{source}{inner}/{name}", f"{target}{inner}/{name}")


def _copy(source: str, target: str) -> None:
    import shutil

    if existing(target) and _is_mounted(target):
        return
    try:
        os.makedirs(os.path.dirname(ROOT + target), exist_ok=True)
        shutil.copy(ROOT + source, f"{ROOT}{target}.new")
        os.replace(f"{ROOT}{target}.new", ROOT + target)
    except OSError as error:
        log.warning("cannot copy %s to %s: %s", source, target, error.strerror or error)


def run_init_scripts() -> None:
    """Run the scripts for the first start of Bitnami's image. Raises UserError if one fails."""
    _check_readable(_INIT_SCRIPTS)
    names = _names_in(_INIT_SCRIPTS)
    if not names or existing(_INIT_DONE):
        return
    import subprocess

    for name in names:
        path = f"{ROOT}{_INIT_SCRIPTS}/{name}"
        if not name.endswith(".sh"):
            log.warning("ignoring %s, because its name does not end in .sh", path)
            continue
        log.info("running %s", path)
        # Through bash, which also runs an executable file that has no #! line.
        words = ["-c", '"$0"', path] if os.access(path, os.X_OK) else [path]
        if status := subprocess.call(["/bin/bash", *words]):
            raise UserError(f"{path} ended with status {status}.")
    try:
        os.makedirs(os.path.dirname(ROOT + _INIT_DONE), exist_ok=True)
        open(ROOT + _INIT_DONE, "wb").close()
    except OSError as error:
        log.warning("the next start will run these scripts again: %s", error)


def report_unread(file: str | None) -> None:
    """Warn of the configuration files other than `file`. Raises ConfigError."""
    read = {_original(os.path.abspath(file).removeprefix(ROOT))} if file else set()
    if CONFLUENT_FILE in read:
        read.add(APACHE_FILE)  # `configure` has merged it
    paths = [each for each in dict.fromkeys(map(_original, _files())) if each not in read]
    settings = (each for each in paths if _SETTINGS.fullmatch(os.path.basename(each)))
    if unread := [each for each in settings if _is_users(ROOT + each)]:
        log.warning(
            "the broker does not read %s. To use a file, mount it as %s or name it in the command "
            "`kafka-server-start FILE`",
            *(", ".join(unread), APACHE_FILE),
        )
    if of_java := [each for each in paths if _OF_JAVA.fullmatch(os.path.basename(each))]:
        log.warning("ignoring files for programs that this image lacks: %s", ", ".join(of_java))


def report_unused_mounts() -> None:
    """Warn of mounts that only the default command of another image would use."""
    if paths := [each for each in _mount_points() if _OF_COMMANDS.fullmatch(each)]:
        log.warning(
            "the default command does not use %s. Set the container's command to run a script",
            ", ".join(paths),
        )


def _bitnami_directory() -> str:
    return os.environ.get(BITNAMI_VARIABLE, "").rstrip("/") or "/bitnami/kafka/config"


def _copies() -> list[tuple[str, str]]:
    pairs = (os.path.dirname(APACHE_FILE), _APACHE_CONFIG), (_bitnami_directory(), _BITNAMI_CONFIG)
    return [(source, target) for source, target in pairs if source != target]


def _original(path: str) -> str:
    """Return the mounted file of which `path` is a copy, or else `path`."""
    for source, target in _copies():
        original = source + path.removeprefix(target)
        with contextlib.suppress(OSError):  # then there is no such original
            if path.startswith(f"{target}/") and filecmp.cmp(ROOT + original, ROOT + path, False):
                return original
    return path


def _is_users(path: str) -> bool:
    return stock_settings(path) is None or bool(edits(path))


def _files() -> Iterator[str]:
    for directory in (*(source for source, _ in _copies()), *_DIRECTORIES):
        yield from (f"{directory}/{name}" for name in _names_in(directory))


def _check_readable(directory: str) -> None:
    """Raise UserError for a mount whose files would be missed, such as the settings for logins."""
    try:
        os.listdir(ROOT + directory)
    except FileNotFoundError, NotADirectoryError:
        return
    except OSError as error:
        if os.path.lexists(ROOT + directory):
            raise UserError(
                f"Cannot read {directory}: {error.strerror}. Change its permissions, or the "
                "container's user."
            ) from error


def _names_in(directory: str) -> list[str]:
    try:
        return sorted(os.listdir(ROOT + directory))
    except FileNotFoundError, NotADirectoryError:
        return []
    except OSError as error:
        log.warning("ignoring the files in %s: %s", directory, error.strerror)
        return []


def _is_mounted(path: str) -> bool:
    return any(f"{path}/".startswith(f"{each}/") for each in _mount_points())


def _mount_points() -> list[str]:
    # os.path.ismount compares devices, which tells nothing about a file in an overlay.
    if (table := existing("/proc/self/mountinfo")) is None:
        return []
    with open(table, encoding="utf-8", errors="replace") as lines:
        return [line.split(" ")[4] for line in lines]
