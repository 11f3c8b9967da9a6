"""Builds the image with Podman, and runs containers in a network namespace without a way out.

Images are kept in ~/.cache/kbroker/image. Each engine has its own containers, networks and volumes,
and all its processes end with it. All of this needs root.
"""

import faulthandler
import fcntl
import os
import shutil
import subprocess
import tempfile
import threading
from contextlib import contextmanager
from pathlib import Path

import docker

from kbroker.compat.kit.waiting import until
from tests.interop.foreign.environments import EnvironmentMissing

PACKAGING = Path(__file__).parents[3] / "packaging" / "image"
CACHE = Path("~/.cache/kbroker/image").expanduser()
IMAGE = "localhost/kbroker:latest"
BASE = "localhost/kbroker-base:trixie"
# Some modules of Testcontainers choose their script by the tag, as if it were Confluent's version.
TAGS = ("0.9.0", "7.9.0", "8.0.0")
TIMEOUT_S = 180

_CONTAINERS_CONF = """
[containers]
default_ulimits = []
http_proxy = false
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
tmp_dir = "{folder}/tmp"
[network]
network_backend = "netavark"
network_config_dir = "{folder}/networks"
"""
_STORAGE_CONF = """
[storage]
driver = "overlay"
graphroot = "{folder}/storage"
runroot = "{folder}/run"
[storage.options]
additionalimagestores = [{stores}]
"""


def require(*tools):
    """Raise EnvironmentMissing unless all these programs are on the path."""
    if missing := [tool for tool in tools if shutil.which(tool) is None]:
        raise EnvironmentMissing(f"needs {', '.join(missing)} on the path")


def run(*command, check=True, timeout=TIMEOUT_S, **options):
    """Run a program and return its result. If it fails, the error shows its output."""
    # Pytest's watchdog still runs in the fixtures that build things, which have their own limit.
    faulthandler.cancel_dump_traceback_later()
    done = subprocess.run(
        command, capture_output=True, text=True, timeout=timeout, check=False, **options
    )
    assert not (check and done.returncode), (
        f"{command}:\n{done.stdout[-4000:]}{done.stderr[-4000:]}"
    )
    return done


def build():
    """Build IMAGE from this checkout, on a local base. Layers of earlier builds are used again."""
    require("podman", "runc", "iptables", "ip", "unshare")
    if os.geteuid():
        raise EnvironmentMissing("needs root, to run containers in a network namespace")
    CACHE.mkdir(parents=True, exist_ok=True)
    built_for, this_run = CACHE / "built-for", os.environ.get("PYTEST_XDIST_TESTRUNUID")
    with (CACHE / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        # Only the first worker builds, since Podman can deadlock if an engine reads the images
        # during a build.
        if built_for.exists() and built_for.read_text("ascii") == this_run:
            return
        environment = os.environ | _configure(CACHE) | {"BUILDAH_ISOLATION": "chroot"}
        options = ("--engine", "podman", "--local-base")
        run(PACKAGING / "build", *options, IMAGE, env=environment, timeout=1200)
        run("podman", "tag", IMAGE, *(f"localhost/kbroker:{tag}" for tag in TAGS), env=environment)
        built_for.write_text(this_run or "", "ascii")


class Engine:
    """A running Podman service. `environment` points Docker's clients to it."""

    def __init__(self, url, pid):
        self.url, self._pid = url, pid
        self.client = docker.DockerClient(url, version="1.41", timeout=TIMEOUT_S)
        self.environment = {
            "DOCKER_HOST": url,
            "TESTCONTAINERS_RYUK_DISABLED": "true",  # it is an image that would have to be pulled
            "TESTCONTAINERS_HOST_OVERRIDE": "127.0.0.1",
        }

    def podman(self, *words, **options):
        return run("podman", "--url", self.url, *words, **options)

    @contextmanager
    def network(self):
        """Move this thread, and what it starts, to where the containers' ports are mapped."""
        with open("/proc/thread-self/ns/net") as old, open(f"/proc/{self._pid}/ns/net") as new:
            os.setns(new, os.CLONE_NEWNET)
            try:
                yield
            finally:
                os.setns(old, os.CLONE_NEWNET)

    def check_health(self, container):
        """Run a container's health check once. Return its status, or None if it has none."""
        base = self.client.api.base_url
        response = self.client.api.get(f"{base}/v4.0.0/libpod/containers/{container}/healthcheck")
        return response.json()["Status"] if response.ok else None

    @contextmanager
    def health_checks(self):
        """Run the checks of starting containers. Podman leaves that to systemd, if there is one."""
        stop = threading.Event()

        def check():
            while not stop.wait(0.5):
                found = self.podman("ps", "-q", "--filter", "health=starting", check=False)
                for container in found.stdout.split():
                    self.check_health(container)

        thread = threading.Thread(target=check)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()

    def remove_containers(self):
        self.podman("rm", "--all", "--force", "--volumes", "--time", "0")


@contextmanager
def running_engine():
    """Start an engine that has the images of `build`."""
    # Not pytest's folder: the paths of Podman's sockets must be short.
    with tempfile.TemporaryDirectory(prefix="podman-") as name:
        folder = Path(name)
        socket = folder / "api.sock"
        # Podman keeps its DNS names there. Engines that shared them would resolve each other's.
        script = "mkdir -p /run/containers && mount -t tmpfs tmpfs /run/containers || exit; "
        # Bash is process 1 of the namespace, which ends when our pipe to it is closed.
        script += f"ip link set lo up; podman system service --time 0 unix://{socket} & read -r _"
        with (
            (folder / "log").open("w") as log,
            subprocess.Popen(
                ["unshare", "--net", "--pid", "--fork", "--mount-proc", "bash", "-c", script],
                stdin=subprocess.PIPE,
                stderr=log,
                env=os.environ | _configure(folder, CACHE / "storage"),
            ) as holder,
        ):
            until(socket.exists, f"Podman's service does not start: see {log.name}")
            engine = Engine(f"unix://{socket}", holder.pid)
            try:
                yield engine
            finally:
                engine.remove_containers()
                engine.client.close()


def _configure(folder, images=None):
    """Write the files with which Podman keeps its state in a folder, and return their variables."""
    stores = "" if images is None else f'"{images}"'
    files = {
        "CONTAINERS_CONF": _CONTAINERS_CONF,
        "CONTAINERS_STORAGE_CONF": _STORAGE_CONF,
        "CONTAINERS_REGISTRIES_CONF": "",
    }
    for variable, text in files.items():
        (folder / variable.lower()).write_text(text.format(folder=folder, stores=stores))
    return {variable: str(folder / variable.lower()) for variable in files}
