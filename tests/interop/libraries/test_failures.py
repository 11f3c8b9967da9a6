"""Each library names an exception that its broker has contained, in a test that passes."""

import pytest

from tests.interop.libraries.go_projects import new_project
from tests.interop.libraries.java_projects import LIBRARY, SHORT_LIVED
from tests.interop.libraries.toolchains import copy, run
from tests.kit.planted_bugs import NAMED, RETENTION, plant

GO = """package waiting

import (
	"context"
	"testing"
	"time"

	"kbroker.test/kbroker"
)

func TestRetention(t *testing.T) {
	kbroker.Start(t, kbroker.Topics("orders")).Clock().Advance(context.Background(), time.Hour)
}
"""
NODE = """
require("node:test").test("retention", async (t) => {
  const kafka = await require("./node").startBroker(t, { topics: ["orders"] });
  await require("node:assert").rejects(kafka.clock.advance(3600), /planted/);
});
"""
JAVA = """
public class Main {
    public static void main(String[] arguments) {
        try (var kafka = io.kbroker.KBroker.builder().topics("orders").start()) {
            kafka.clock().advance(java.time.Duration.ofHours(1));
            System.exit(1);
        } catch (io.kbroker.ControlException expected) {
        }
    }
}
"""


def go(folder):
    return run(new_project(folder / "project", GO), "go", "test", "-vet=off")


def node(folder):
    copy("packaging/node", folder / "node")
    (folder / "retention.js").write_text(NODE)
    return run(folder, "node", "retention.js")


def java(folder):
    (folder / "Main.java").write_text(JAVA)
    run(folder, "javac", "-d", ".", "-sourcepath", LIBRARY / "src/main/java", "Main.java")
    return run(folder, "java", *SHORT_LIVED.split(), "Main")


@pytest.mark.parametrize("run_test", [go, node, pytest.param(java, marks=pytest.mark.java)])
def test_a_library_warns_of_a_contained_exception(run_test, tmp_path, monkeypatch):
    plant(RETENTION, tmp_path, monkeypatch)

    output = run_test(tmp_path)

    assert NAMED in output.partition("Warning: kbroker failed")[2], output
