"""`go test` must not reuse a result after a change to something that only the host reads."""

import os
import time

import pytest

from tests.interop.libraries.go_projects import new_project
from tests.interop.libraries.toolchains import attempt, run

pytestmark = pytest.mark.full

TEST = """package waiting

import (
	"context"
	"os"
	"testing"

	"kbroker.test/kbroker"
)

func TestMain(m *testing.M) {
	if os.Args[len(os.Args)-1] == "-test.run=Nothing" {
		if _, err := kbroker.New(context.Background(), kbroker.Seed("input")); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}

func TestNothing(t *testing.T) {}
func TestSeed(t *testing.T)    { kbroker.Start(t, kbroker.Seed("input")) }
func TestOutside(t *testing.T) { kbroker.Start(t, kbroker.Seed("../input")) }

func TestProvider(t *testing.T) {
	kbroker.Start(t, kbroker.Settings(map[string]string{
		"config.providers":         "f",
		"config.providers.f.class": "org.apache.kafka.common.config.provider.FileConfigProvider",
		"num.partitions":           "${f:input:count}",
	}))
}

func TestRefusal(t *testing.T) {
	if _, err := kbroker.New(context.Background(), kbroker.Seed("input")); err == nil {
		t.Error("the seed was accepted")
	}
}
"""
SEED, NO_SEED = '{"topic": "t"}', "no JSON"


@pytest.fixture
def project(tmp_path):
    return new_project(tmp_path / "project", TEST)


def write(path, text):
    """Write a file that is old enough: Go caches nothing that depends on a very new one."""
    path.write_text(text)
    os.utime(path, (time.time() - 60,) * 2)


def go_test(name):
    return "go", "test", "-vet=off", f"-run={name}", "."


@pytest.mark.parametrize(
    ("name", "file", "passing", "failing", "words"),
    [
        pytest.param("Seed", "input", SEED, NO_SEED, "The seed", id="a seed"),
        pytest.param("Outside", "../input", SEED, NO_SEED, "The seed", id="outside the module"),
        pytest.param("Nothing", "input", SEED, NO_SEED, "The seed", id="in TestMain"),
        pytest.param("Provider", "input", "count=1", "count=no", "num.partitions", id="a setting"),
        pytest.param("Refusal", "input", NO_SEED, SEED, "was accepted", id="a failed start"),
    ],
)
def test_go_test_runs_again_after_a_file_changes(project, name, file, passing, failing, words):
    write(project / file, passing)
    run(project, *go_test(name))
    write(project / file, failing)
    assert words in attempt(project, *go_test(name)).stdout


@pytest.mark.parametrize("name", ["Seed", "Nothing"])
def test_go_test_runs_again_after_a_variable_changes(project, name):
    write(project / "input", SEED)
    run(project, *go_test(name))
    assert "kbroker.release" in attempt(project, *go_test(name), KBROKER_TEST_RELEASE="1").stdout


def test_a_result_is_reused_if_nothing_has_changed(project):
    write(project / "input", SEED)
    run(project, *go_test("Seed"))
    assert "(cached)" in run(project, *go_test("Seed"))
