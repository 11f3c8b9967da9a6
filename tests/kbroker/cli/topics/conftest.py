"""Two clusters, each with a registry of its own."""

import pytest

from kbroker.testing import broker


@pytest.fixture(scope="package")
def source():
    with broker(registry=True, settings={"log.initial.task.delay.ms": "86400000"}) as kafka:
        yield kafka


@pytest.fixture(scope="package")
def target():
    with broker(registry=True) as kafka:
        yield kafka


@pytest.fixture(params=["load", "copy"])
def move(request, shell, source, target, tmp_path):
    """Provide a function that moves topics through a file, or with a copy."""

    def run(*words, then=(), status=0):
        reading = *words, f"--bootstrap={source.bootstrap}", f"--registry-url={source.registry_url}"
        if request.param == "copy":
            other = f"--to-bootstrap={target.bootstrap}", f"--to-registry-url={target.registry_url}"
            return shell.run("topics", "copy", *reading, *other, *then, status=status)
        path = tmp_path / "export.jsonl"
        path.write_text(shell.run("topics", "export", *reading), "utf-8")
        writing = f"--bootstrap={target.bootstrap}", f"--registry-url={target.registry_url}"
        return shell.run("topics", "load", str(path), *writing, *then, status=status)

    return run
