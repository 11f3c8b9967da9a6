"""Writes the generated files of the libraries for Java, Go and Node.

    python packaging/generator            # after a change to an operation, or to the version
    python packaging/generator --check    # fails if a file is stale

Each language has a module here, whose `render(model)` returns texts by path under `packaging/`.
"""

import argparse
import sys
import tomllib
from importlib import import_module
from pathlib import Path

from model import Model, model_of

from kbroker.harness.control.json_schemas import Schemas
from kbroker.harness.control.operations import OPERATIONS
from kbroker.services.web.openapi import describe
from kbroker.testing.host import PROTOCOL
from kbroker.testing.host.brokers import METHODS

HERE = Path(__file__).resolve().parent
LANGUAGES = ("java", "go", "node")


def current_model() -> Model:
    description = describe(OPERATIONS)
    schemas = Schemas(description["components"]["schemas"])
    schemas.named["StartOptions"] = schemas.of_arguments(METHODS["start"])
    schemas.of(METHODS["start"].result)
    project = tomllib.loads((HERE.parents[1] / "pyproject.toml").read_text(encoding="utf-8"))
    return model_of(description, project["project"]["version"], PROTOCOL)


def main() -> int:
    parser = argparse.ArgumentParser(description="Generate the libraries' operations.")
    parser.add_argument("--check", action="store_true", help="write nothing; fail if one is stale")
    is_check = parser.parse_args().check
    model = current_model()
    status = 0
    for module in map(import_module, LANGUAGES):
        for name, text in module.render(model).items():
            path = HERE.parent / name
            if path.exists() and path.read_text(encoding="utf-8") == text:
                continue
            if is_check:
                print(f"packaging/{name} is stale. Run: python packaging/generator")
                status = 1
            else:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text, encoding="utf-8")
    return status


if __name__ == "__main__":
    sys.exit(main())
