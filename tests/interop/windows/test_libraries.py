"""The self-contained program is built on Windows, and runs the example of each library."""

import os
import re
import shutil

import pytest

from kbroker import __version__

from . import supplies
from .wine import windows_path

pytestmark = pytest.mark.full

# Python is left out, as on the machine of a user of the libraries.
WITHOUT_PYTHON = "$env:PATH = ($env:PATH -split ';' -notlike 'C:\\Python*') -join ';'\n"


@pytest.fixture(scope="module")
def dist(windows, clone):
    node = supplies.conda(supplies.NODE)
    script = "python packaging/build dist node go\npython packaging/java/platform-jar dist"
    windows.powershell(script, clone, node)
    return clone / "dist"


@pytest.fixture
def example(windows, tmp_path):
    return shutil.copytree(supplies.examples(), tmp_path / "the examples")


def test_the_archive_serves_without_python(windows, dist, tmp_path):
    (packed,) = dist.glob("kbroker-*-windows-amd64.zip")
    shutil.unpack_archive(packed, tmp_path)
    inner = "echo tea| kbroker produce orders && kbroker consume orders --from-beginning --max 1"
    script = f"kbroker run --topic orders:1 --registry -- cmd /c '{inner}'"

    assert "tea" in windows.powershell(WITHOUT_PYTHON + script, tmp_path, tmp_path / "kbroker")


def test_the_go_example_passes(windows, dist, example):
    script = WITHOUT_PYTHON + "go/orders.test.exe '-test.v' '-test.parallel=1'"

    shown = windows.powershell(script, example, dist / "kbroker")

    assert shown.count("--- PASS") == 4, shown


def test_the_go_library_keeps_a_result_out_of_the_cache_without_a_link(windows, dist, example):
    log = example / "testlog.txt"
    options = f"'-test.run=^TestChildOfTheCacheTests$' '-test.testlogfile={windows_path(log)}'"
    # The result of a start that fails must not be cached.
    script = "$env:CACHE_TEST_STARTS = 'in a test'; $env:KBROKER_TEST_RELEASE = '0.1'\n"
    script += f"./library.test.exe {options}"

    windows.powershell(script, example, dist / "kbroker")

    # `go test` caches a result only if this log ends with a whole line.
    assert log.read_bytes().startswith(b"# test log\n")
    assert not log.read_bytes().endswith(b"\n")


def test_the_node_example_passes_and_npx_runs_the_command(windows, dist, example):
    packages = [*dist.glob("npm/*.tgz"), *example.glob("kafkajs-*.tgz")]
    script = f"""
        npm.cmd install --offline --no-audit -D {" ".join(f"'{windows_path(e)}'" for e in packages)}
        node --test --test-reporter=tap
        npx.cmd kbroker --version"""

    shown = windows.powershell(
        WITHOUT_PYTHON + script, example / "node", supplies.conda(supplies.NODE)
    )

    assert "# pass 3" in shown
    assert f"kbroker {__version__}" in shown


def test_the_java_example_passes_with_the_program_in_its_jar(windows, dist, example):
    # Java reads its command line in the code page, which lacks a letter of the clone's path.
    jar = shutil.copy(next(dist.glob("kbroker-windows-x86_64-*.jar")), example)
    path = ";".join(map(windows_path, [example / "junit/classes", jar, supplies.java_libs() / "*"]))
    launcher = "org.junit.platform.console.ConsoleLauncher execute --select-class OrdersTest"
    java = supplies.conda(supplies.JAVA) / "Library/lib/jvm/bin"
    # Java's usual SecureRandom lists the network adapters, which Wine cannot do here.
    providers = "security.provider.1=SunMSCAPI\nsecurity.provider.12=SUN\n"
    (example / "wine.security").write_text(providers)
    options = f"'-Djava.security.properties=wine.security' -cp '{path}'"

    shown = windows.powershell(f"{WITHOUT_PYTHON}java {options} {launcher}", example, java)

    assert re.search(r"\b2 tests successful", shown), shown
    assert os.listdir(next(windows.drive.glob("users/*/AppData/Local/kbroker")))
