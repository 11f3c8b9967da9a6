"""The system's CAs are found, also by a Python that was built on another machine."""

import io
import ssl

import pytest

from kbroker.compat.tls_socket import stock_context
from kbroker.container.scripts import dub
from kbroker.services.registry.decoding import https_connection
from kbroker.system import trust
from tests.kbroker.security.authentication.secured_broker import CA


def context_of_dub():
    contexts = []

    def urlopen(_, timeout, context):
        contexts.append(context)
        return io.BytesIO()

    with pytest.MonkeyPatch.context() as patches:
        patches.setattr("urllib.request.urlopen", urlopen)
        dub.run(["http-ready", "https://localhost", "1"])
    return contexts[0]


CONTEXTS = {
    "dub": context_of_dub,
    "the registry": lambda: https_connection("localhost", 1)._context,
    "the suite": lambda: stock_context({}, check_hostname=True),
}


@pytest.fixture
def foreign_python(tmp_path, monkeypatch):
    (system := tmp_path / "system.pem").write_text(CA.certificate, "ascii")
    monkeypatch.setattr(trust, "SYSTEM_FILES", [str(tmp_path / "missing.pem"), str(system)])
    paths = ssl.get_default_verify_paths()._replace(cafile=None, capath=None)
    monkeypatch.setattr(ssl, "get_default_verify_paths", lambda: paths)
    monkeypatch.delenv("SSL_CERT_FILE", raising=False)


def is_trusted(context):
    return ssl.PEM_cert_to_DER_cert(CA.certificate) in context.get_ca_certs(binary_form=True)


@pytest.mark.parametrize("user", CONTEXTS)
def test_a_python_without_cas_of_its_own_trusts_those_of_the_system(foreign_python, user):
    assert is_trusted(CONTEXTS[user]())


@pytest.mark.parametrize("user", CONTEXTS)
def test_a_named_file_that_is_missing_is_not_replaced_by_the_systems(
    foreign_python, monkeypatch, tmp_path, user
):
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "missing.pem"))
    assert not is_trusted(CONTEXTS[user]())


@pytest.mark.parametrize("own", ["cafile", "capath"])
def test_a_python_with_cas_of_its_own_gets_no_others(foreign_python, monkeypatch, tmp_path, own):
    paths = ssl.get_default_verify_paths()._replace(**{own: str(tmp_path)})
    monkeypatch.setattr(ssl, "get_default_verify_paths", lambda: paths)
    assert not is_trusted(trust.trust_the_system(ssl.create_default_context()))
