"""The libraries name glibc or noexec if that keeps their packaged program from running."""

import os
import platform
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S

PACKAGING = Path(__file__).parents[3] / "packaging"
PROGRAM = Path(sys.executable).with_name("kbroker")
JAVA = """
class Start {
    public static void main(String[] arguments) {
        io.kbroker.KBroker.builder().start().close();
    }
}
"""
MOUNT = 'mount --bind "$0" "$0" && mount -o remount,bind,noexec "$0" && cd "$0" && exec "$@"'


@pytest.fixture(scope="module")
def classes(tmp_path_factory):
    folder = tmp_path_factory.mktemp("classes")
    (folder / "Start.java").write_text(JAVA)
    javac = ["javac", "-J-XX:TieredStopAtLevel=1", "-sourcepath", PACKAGING / "java/src/main/java"]
    subprocess.run([*javac, "-d", folder, folder / "Start.java"], check=True)
    return folder


@pytest.fixture(params=["java", "node", "npx"])
def command(request, classes):
    return {
        "java": ["java", "-cp", f"{classes}:.", "Start"],
        "node": ["node", "-e", "require(process.argv[1]).withBroker(() => {})", PACKAGING / "node"],
        "npx": [PACKAGING / "node/bin/kbroker-command", "--version"],
    }[request.param]


def package(project, files):
    """Put a program's files where the platform's jar and its npm package have theirs."""
    jar = project / f"META-INF/kbroker/linux-{platform.machine()}"
    cpu = {"x86_64": "x64", "aarch64": "arm64"}[platform.machine()]
    for folder in (jar / "files", project / f"node_modules/kbroker-linux-{cpu}/kbroker"):
        (folder / "_internal").mkdir(parents=True)
        for name, content in files.items():
            (folder / name).write_bytes(content)
            (folder / name).chmod(0o755)
    (jar / "index").write_text("1\n" + "".join(f"file\trwxr-xr-x\t{name}\n" for name in files))


def failure(project, command, **variables):
    """Return the standard error of a command that fails, or else an empty string."""
    variables |= {"PATH": os.environ["PATH"], "HOME": project}
    done = subprocess.run(
        command, cwd=project, env=variables, capture_output=True, text=True, timeout=TIMEOUT_S
    )
    return f"{done.returncode}: {done.stderr}" if done.returncode else ""


@pytest.mark.parametrize("shell", ["/bin/sh", "/bin/missing"])  # Alpine may have Bash, or not
def test_without_glibc_the_error_names_it_and_its_advice_works(tmp_path, command, shell):
    launcher = f'#!{shell}\nexec "${{0%/*}}/_internal/python"\n'.encode()
    interpreter = Path(shutil.which("true")).read_bytes().replace(b"ld-linux-", b"ld-linux_")
    package(tmp_path, {"kbroker": launcher, "_internal/python": interpreter})
    said = failure(tmp_path, command)
    assert "needs glibc" in said
    assert "set KBROKER_PROGRAM" in said
    assert failure(tmp_path, command, KBROKER_PROGRAM=PROGRAM) == ""


def test_on_a_noexec_mount_the_error_names_it_and_its_advice_works(tmp_path, command):
    project = tmp_path / "project"
    package(project, {"kbroker": PROGRAM.read_bytes()})
    is_java = command[0] == "java"
    variable, value = ("XDG_CACHE_HOME", tmp_path) if is_java else ("KBROKER_PROGRAM", PROGRAM)
    mounted = ["unshare", "--map-root-user", "--mount", "sh", "-c", MOUNT, project, *command]
    said = failure(project, mounted)
    assert "is mounted with noexec" in said
    assert f"set {variable}" in said
    assert failure(project, mounted, **{variable: value}) == ""
