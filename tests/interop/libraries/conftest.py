"""Fixtures for the tests of all three libraries."""

import shutil

import pytest

from tests.interop.libraries.archive import built_archive
from tests.interop.libraries.java_projects import SHORT_LIVED
from tests.interop.libraries.pages import follow, make_clone
from tests.interop.libraries.stranger import Stranger


@pytest.fixture(scope="session")
def archive():
    """Provide the folder that has the program `kbroker` and its interpreter."""
    return built_archive()


@pytest.fixture
def stranger():
    """Provide a user who is not root, has no Python, and works outside the checkout."""
    with Stranger() as user:
        yield user


@pytest.fixture(scope="session")
def clone(tmp_path_factory, archive):
    """Provide a copy of the checkout, in which to follow the docs."""
    return make_clone(tmp_path_factory.mktemp("clone") / "kbroker", archive)


@pytest.fixture(scope="module")
def java_user(clone):
    """Provide a stranger who has the Java library, installed as java.md says, and the examples."""
    with Stranger() as user:
        (user.home / ".m2").mkdir()  # Maven has made it for anyone who has run the build
        follow("java.md", "install", clone, clone=clone, HOME=user.home, MAVEN_OPTS=SHORT_LIVED)
        shutil.copytree(clone / "docs" / "examples", user.home / "docs" / "examples")
        user.add_programs("java", "javac")
        # Java takes the home directory from /etc/passwd, and not from HOME.
        user.environment["JAVA_TOOL_OPTIONS"] = f"{SHORT_LIVED} -Duser.home={user.home}"
        yield user
