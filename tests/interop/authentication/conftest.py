import pytest

from kbroker.compat.tool_process import ToolProcess
from tests.interop.authentication.secure_node import Files, SecureNode


@pytest.fixture(scope="package")
def files(tmp_path_factory):
    return Files(tmp_path_factory.mktemp("secrets"))


@pytest.fixture(scope="package")
def node(request, files, tmp_path_factory):
    is_ours = request.config.getoption("broker") == "kbroker"
    node = SecureNode(tmp_path_factory.mktemp("node"), files, is_ours=is_ours)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KAFKA_OPTS", files.server_options)
        node.start()
    yield node
    log = node.log.read_text()
    node.wipe()
    assert not is_ours or not any(word in log for word in ("sesame", "eyJ", "ERROR")), log


@pytest.fixture(scope="package")
def tools(files, java_classes):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KAFKA_OPTS", files.java_options)
        process = ToolProcess(java_classes)
    with process:
        yield process
