"""pyproject.toml lists the packages, and an install would lack any that it leaves out."""

import os
import tomllib
from pathlib import Path

ROOT = Path(__file__).parents[1]


def test_every_source_folder_is_a_listed_package():
    settings = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["tool"]["setuptools"]
    found = [
        ".".join((package, *Path(folder).relative_to(ROOT / top).parts))
        for package, top in settings["package-dir"].items()
        for folder, _, files in os.walk(ROOT / top)  # does not follow the links in kbroker/
        if any(not name.startswith(".") and ".pyc" not in name for name in files)
    ]
    assert settings["packages"] == sorted(found)
