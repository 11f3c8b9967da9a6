"""Fetches Wine, programs for Windows and their wheels, once, into ~/.cache/kbroker/windows.

Only this module needs the network. Wine itself runs where there is nothing but loopback.
"""

import hashlib
import json
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

from kbroker.compat import apache
from kbroker.compat.kit.caches import fill_once
from tests.interop.foreign import environments

CACHE = Path("~/.cache/kbroker/windows").expanduser()
REPOSITORY = Path(__file__).parents[3]
PYTHON = "3.14"
# The libraries require Java 25 and Node 26, which have not been tried under Wine.
JAVA_RELEASE = "24"
POWERSHELL, NODE, JAVA = "powershell", "nodejs=22", f"openjdk={JAVA_RELEASE}"
# The Wine 8 of Debian 12 cannot load cramjam, which python-snappy needs. This one has Wine 10.
DEBIAN = "trixie"
# Trio looks for layered socket providers with SIO_BSP_HANDLE_SELECT, which Wine lacks.
TRIO_PATCH = b"""
_base_handle = _get_underlying_socket
_get_underlying_socket = lambda sock, which=None: _base_handle(sock)
"""
JAVA_LIBS = (
    ("org.junit.platform", "junit-platform-console-standalone", "6.1.3"),
    ("org.apache.kafka", "kafka-clients", "4.4.0"),
)


def once(name, make, *inputs):
    """Return the folder that `make(folder)` fills, once for each value of the inputs."""
    digest = hashlib.sha256(repr(inputs).encode()).hexdigest()[:12]
    folder = CACHE / f"{name}-{digest}"

    def fill():
        shutil.rmtree(folder)  # micromamba wants to create it
        make(folder)

    return fill_once(folder, fill)


def debian():
    """Return the root of a Debian that has Wine."""

    def make(root):
        # Nothing here has to survive a crash, and dpkg spends much of its time syncing.
        settings = root / "etc/dpkg/dpkg.cfg.d"
        settings.mkdir(parents=True)
        (settings / "unsafe-io").write_text("force-unsafe-io\n")
        # In a mount namespace of its own, so that a failure leaves no /proc mounted in the cache.
        options = ["--variant=minbase", "--include=wine,wine64"]
        _run("unshare", "--mount", "debootstrap", *options, DEBIAN, root)

    return once("debian", make, DEBIAN)


def conda(*packages):
    """Return the folder with conda-forge's Windows builds of these packages."""

    def make(folder):
        source = ["--platform", "win-64", "--override-channels", "--channel", "conda-forge"]
        _run("micromamba", "create", "--yes", "--prefix", folder, *source, *packages)

    return once("conda", make, packages)


def python():
    """Return the folder of a Python with nothing installed."""
    return conda(f"python={PYTHON}")


def wheels():
    """Return a folder from which pip can install kbroker with its extras, and build it."""
    project = REPOSITORY / "pyproject.toml"
    versions = REPOSITORY / "packaging/versions.txt"  # with the build tools
    extras = ["--extra=test", "--extra=all"]

    def make(folder):
        # pip would evaluate the markers of requirements for Linux, so uv resolves them.
        folder.mkdir()
        pinned = folder / "requirements.txt"
        uv = [environments.virtualenv("{}.{}".format(*sys.version_info), "uv"), "-m", "uv"]
        target = ["--python-platform=windows", f"--python-version={PYTHON}", "--only-binary=:all:"]
        _run(*uv, "pip", "compile", *target, *extras, project, versions, "--output-file", pinned)
        target[0] = "--platform=win_amd64"
        pip = [sys.executable, "-m", "pip", "download", "--no-deps", "--dest", folder]
        _run(*pip, *target, "--requirement", pinned)
        _patch(next(folder.glob("trio-*.whl")), "trio/_core/_io_windows.py", TRIO_PATCH)

    requirements = project.read_text().partition("\ndependencies")[2].partition("[project.scripts]")
    return once("wheels", make, PYTHON, requirements[0], versions.read_text(), TRIO_PATCH)


def examples():
    """Return a folder with the examples of the libraries, and all that they need besides kbroker.

    Go's tests are compiled, and so are Java's with the library.
    """
    docs, packaging = REPOSITORY / "docs/examples", REPOSITORY / "packaging"

    def make(folder):
        for name in ("go", "node", "junit"):
            shutil.copytree(docs / name, folder / name)
        go, windows = ["go", "-C", folder / "go"], ["env", "GOOS=windows", "CGO_ENABLED=0"]
        _run(*go, "mod", "edit", f"-replace=kbroker.test/kbroker={packaging / 'go'}")
        _run(*go, "mod", "tidy")
        _run(*windows, *go, "test", "-c", "-o", "orders.test.exe")
        _run(
            *windows, "go", "-C", packaging / "go", "test", "-c", "-o", folder / "library.test.exe"
        )
        kafkajs = json.loads((docs / "node/package.json").read_text())["devDependencies"]["kafkajs"]
        _run("npm", "pack", "--pack-destination", folder, f"kafkajs@{kafkajs}")
        sources = [*(packaging / "java/src/main/java/io/kbroker").glob("*.java")]
        sources += (packaging / "java/src/main/java/io/kbroker/junit").glob("*.java")
        sources += (docs / "junit/src").rglob("*.java")
        javac = ["javac", "--release", JAVA_RELEASE, "-cp", f"{java_libs()}/*"]
        _run(*javac, "-d", folder / "junit/classes", *sources)

    places = [docs / "go", docs / "junit/src", packaging / "go", packaging / "java/src/main"]
    files = sorted(each for place in places for each in place.rglob("*") if each.is_file())
    return once("examples", make, JAVA_RELEASE, [each.read_bytes() for each in files])


def java_libs():
    return apache.jars(CACHE / "junit-6.1.3", JAVA_LIBS)


def _patch(wheel, name, addition):
    with zipfile.ZipFile(wheel) as old:
        files = {each: old.read(each) for each in old.namelist()}
    files[name] += addition
    with zipfile.ZipFile(wheel, "w") as new:
        for each, content in files.items():
            new.writestr(each, content)


def _run(*command):
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        output = (done.stdout + done.stderr)[-4000:]
        raise environments.EnvironmentMissing(f"{' '.join(map(str, command))} failed:\n{output}")
