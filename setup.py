"""Installs wire/, storage/ and controller/ inside kbroker. The rest is in pyproject.toml.

The links of the same names in kbroker/ are only for mypy, import-linter and editors. A zip archive
or a clone without symbolic links has text files in their place, so the build does not use them.
"""

from setuptools import find_namespace_packages, setup

FOLDERS = {
    "kbroker": "kbroker",
    "kbroker.controller": "controller",
    "kbroker.storage": "storage",
    "kbroker.wire": "wire",
}
SUBPACKAGES = {
    f"{package}.{name}"
    for package, folder in FOLDERS.items()
    for name in find_namespace_packages(folder)
}

setup(package_dir=FOLDERS, packages=sorted({*FOLDERS, *SUBPACKAGES}))
