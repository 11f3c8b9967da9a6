"""The unmodified Kafka modules of Testcontainers for Java, Go and Node start the image."""

import os
import shutil
from pathlib import Path

import pytest

from kbroker.compat import apache
from tests.interop.image.engine import require, run
from tests.interop.image.keystore import PASSWORD, make_keystore
from tests.kit.jars import client_libs

pytestmark = pytest.mark.full

HERE = Path(__file__).parent
JAVA_MODULE = ("org.testcontainers", "testcontainers-kafka", "2.0.5")
BUILD_S = 900


@pytest.fixture(scope="module")
def java_path(tmp_path_factory):
    require("java", "javac", "mvn")
    module = apache.jars(apache.CACHE / "testcontainers" / JAVA_MODULE[2], [JAVA_MODULE])
    classes = tmp_path_factory.mktemp("java")
    path = os.pathsep.join((str(classes), f"{module}/*", f"{client_libs()}/*"))
    run("javac", "-nowarn", "-cp", path, "-d", classes, HERE / "java" / "Modules.java")
    return path


@pytest.fixture(scope="module")
def go_program(tmp_path_factory):
    require("go")
    program = tmp_path_factory.mktemp("go") / "module"
    run("go", "build", "-o", program, ".", cwd=HERE / "go", timeout=BUILD_S)
    return program


@pytest.fixture(scope="module")
def node_folder(tmp_path_factory):
    require("node", "npm")
    folder = tmp_path_factory.mktemp("node")
    shutil.copytree(HERE / "node", folder, dirs_exist_ok=True)
    run("npm", "ci", "--ignore-scripts", cwd=folder, timeout=BUILD_S)
    return folder


@pytest.mark.parametrize("kind", ["apache", "confluent", "deprecated"])
def test_the_java_module_starts_the_image(java_path, engine, kind):
    done = run(
        "java", "-XX:TieredStopAtLevel=1", "-cp", java_path, "Modules", kind, "kbroker:7.9.0"
    )
    assert done.stdout.splitlines()[-1] == "read hello"


def test_the_go_module_starts_the_image(go_program, engine):
    assert run(go_program, "kbroker:latest").stdout.splitlines()[-1] == "read hello"


@pytest.mark.parametrize("release", ["11", "12"])
@pytest.mark.parametrize("tag", ["0.9.0", "8.0.0"], ids=["zookeeper", "kraft"])
def test_the_node_module_starts_the_image(node_folder, engine, tag, release):
    done = run("node", "module.js", f"kbroker:{tag}", release, cwd=node_folder)
    assert done.stdout.splitlines()[-1] == "read hello"


@pytest.mark.parametrize("tag", ["0.9.0", "8.0.0"], ids=["zookeeper", "kraft"])
def test_the_node_module_creates_a_user_for_sasl_with_tls(node_folder, engine, tag, tmp_path):
    keystore = tmp_path / "keystore.p12"
    secrets = (keystore, PASSWORD, make_keystore(keystore))
    done = run("node", "module.js", f"kbroker:{tag}", "12", *secrets, cwd=node_folder)
    assert done.stdout.splitlines()[-1] == "read hello"
