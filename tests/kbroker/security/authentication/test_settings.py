"""Stores, JAAS files and the image's variables. A wrong setting ends the start."""

import subprocess
import sys
import traceback

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization as formats
from cryptography.hazmat.primitives.serialization import pkcs12

from kbroker.broker.node.errors import StartupError
from kbroker.client.errors import AuthenticationFailed
from kbroker.config import ConfigError
from kbroker.local.variables import image_secrets
from kbroker.local.variables.environment import read_environment
from kbroker.security.authentication.settings import SecuritySettings
from kbroker.security.authentication.sides import client_security
from kbroker.security.authentication.tls.stores import load_trusted

from .secured_broker import CA, PASSWORD, jaas, login, running

PLAIN_JAAS = "listener.name.in.plain.sasl.jaas.config"
NO_INLINE_KEY = {"ssl.keystore.key": None, "ssl.keystore.certificate.chain": None}
PEM = CA.issue("CN=broker", ["broker"]).encode()
KEY, CERTIFICATE = formats.load_pem_private_key(PEM, None), x509.load_pem_x509_certificate(PEM)
ENCRYPTION = formats.BestAvailableEncryption(PASSWORD.encode())
ENCRYPTED = KEY.private_bytes(
    formats.Encoding.PEM, formats.PrivateFormat.PKCS8, ENCRYPTION
).decode()
JWKS = {"sasl.oauthbearer.jwks.endpoint.url": "file:/missing"}
ALLOWED = JWKS | {"kbroker.oauthbearer.allowed.urls": "file:/missing"}
SIGNED = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"
OLD_SIGNED = SIGNED.replace(".OAuthBearer", ".secured.OAuthBearer")


async def start_error(settings):
    with pytest.raises(StartupError) as raised:
        async with running("SASL_SSL", settings):
            pass
    assert "sesame" not in "".join(traceback.format_exception(raised.value))
    return str(raised.value)


@pytest.mark.parametrize(
    ("key", "value"),
    [
        (PLAIN_JAAS, None),
        ("user_alice", '"sesame";'),
        (PLAIN_JAAS, jaas("PLAIN", user_alice=PASSWORD).rstrip(";")),
        (PLAIN_JAAS, 'com.sun.security.auth.module.JndiLoginModule required a="sesame";'),
        ("listener.name.in.plain.sasl.server.callback.handler.class", "os.system"),
        ("principal.builder.class", "my.Builder"),
        ("ssl.engine.factory.class", "my.Engine"),
        ("sasl.enabled.mechanisms", "PLAIN,GSSAPI"),
        ("sasl.enabled.mechanisms", ""),
        ("ssl.keystore.key", "sesame"),
        pytest.param("ssl.keystore.key", PEM.decode(), id="the key of another certificate"),
        ("ssl.keystore.certificate.chain", None),
        ("ssl.keystore.type", "PKCS11"),
        ("ssl.keystore.location", "/both"),
        ("listener.name.in.ssl.truststore.certificates", "sesame"),
        ("ssl.enabled.protocols", "TLSv1"),
        ("ssl.cipher.suites", "TLS_RSA_WITH_NULL_SHA"),
        ("ssl.principal.mapping.rules", "RULE:(/x/"),
        ("kbroker.scram.users", "SCRAM-SHA-256=[name=a,password=open,sesame]"),
    ],
)
async def test_an_invalid_security_setting_fails_the_start_and_names_its_key(key, value):
    """CVE-2025-27818 and CVE-2025-27819: modules and classes come from fixed tables."""
    assert key in await start_error({key: value})


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        (NO_INLINE_KEY, "ssl.keystore.location"),
        (NO_INLINE_KEY | {"ssl.keystore.location": "/"}, "not a regular file"),
        ({"ssl.keystore.key": ENCRYPTED, "ssl.key.password": "bad sesame"}, "ssl.key.password"),
        ({"sasl.server.callback.handler.class": SIGNED}, "jwks.endpoint.url"),  # CVE-2026-110985
        (JWKS, "not allowed"),  # CVE-2025-27817
        (JWKS | {"kbroker.release": "3.9", "kbroker.oauthbearer.allowed.urls": "a"}, "not allowed"),
        ({"sasl.server.callback.handler.class": OLD_SIGNED}, "cannot run the Java class"),
        (ALLOWED, "expected.issuer"),  # CVE-2026-110952
        (ALLOWED | {"sasl.oauthbearer.allow.unverified.issuer": "true"}, "expected.audience"),
    ],
)
async def test_incomplete_security_settings_fail_the_start(settings, expected):
    assert expected in await start_error(settings)


@pytest.mark.parametrize("module", ["cryptography", "OpenSSL"])
async def test_without_a_library_for_tls_the_error_gives_the_install_command(monkeypatch, module):
    monkeypatch.setitem(sys.modules, module, None)
    assert "needs the extra security. Install it: " in await start_error({})


async def test_with_an_old_pyopenssl_the_error_gives_the_install_command(monkeypatch):
    monkeypatch.setattr("importlib.metadata.version", lambda _: "24.3.0")
    assert "needs the extra security. Install it: " in await start_error({})


async def test_an_encrypted_pem_key_on_one_line_is_accepted():
    settings = {
        "ssl.keystore.key": " ".join(ENCRYPTED.split()),
        "ssl.keystore.certificate.chain": " ".join(PEM.decode().split()),
        "ssl.key.password": PASSWORD,
    }
    async with running("SSL", settings) as rig:
        assert await rig.name() == "ANONYMOUS"


async def test_the_ssl_and_jaas_variables_of_the_apache_docker_image_are_honored(
    tmp_path, monkeypatch, autojump_clock
):
    issuer = x509.load_pem_x509_certificate(CA.certificate.encode())
    store = tmp_path / "store.jks"
    store.write_bytes(
        pkcs12.serialize_key_and_certificates(b"a", KEY, CERTIFICATE, [issuer], ENCRYPTION)
    )
    (tmp_path / "credentials").write_text(PASSWORD + "\n", "utf-8")
    (tmp_path / "jaas").write_text(
        f"\ufeff// users\r\nKafkaServer {{ {jaas('PLAIN', user_alice=PASSWORD)} }};\r\n"
        f"in.KafkaServer {{ {jaas('SCRAM-SHA-256')} {jaas('PLAIN', user_carol=PASSWORD)} }};\r\n"
        "Client { org.apache.zookeeper.server.auth.DigestLoginModule required; };",
        encoding="utf-8",
    )
    monkeypatch.setattr(image_secrets, "SECRETS_DIRECTORY", str(tmp_path))
    environment = read_environment(
        {
            "KAFKA_SSL_KEYSTORE_FILENAME": "store.jks",
            "KAFKA_SSL_KEYSTORE_CREDENTIALS": "credentials",
            "KAFKA_OPTS": f"-Xmx1G -Djava.security.auth.login.config={tmp_path}/jaas",
        }
    )
    assert environment.ignored == ()
    settings = NO_INLINE_KEY | {PLAIN_JAAS: None} | environment.settings
    async with running("SASL_SSL", settings) as rig:
        assert await rig.name(login("PLAIN", "carol")) == "carol"
        with pytest.raises(AuthenticationFailed):
            await rig.open(login("PLAIN", "alice"))
    assert "ssl.keystore.password" in await start_error(settings | {"ssl.keystore.password": "x"})
    as_trust_store = {"ssl.truststore.location": str(store), "ssl.truststore.password": PASSWORD}
    assert load_trusted(SecuritySettings(as_trust_store)) == [CERTIFICATE]


@pytest.mark.parametrize(
    ("users", "shown"),
    [({"user_alice": "sesameü"}, "user_alice"), ({"user_jürgen": "sesame"}, r"user_j\udcfcrgen")],
)
async def test_a_jaas_file_with_a_user_or_password_that_is_not_utf_8_is_refused(
    tmp_path, users, shown
):
    text = f"KafkaServer {{\n{jaas('PLAIN', **users)} }};"
    (file := tmp_path / "jaas").write_bytes(text.encode("cp1252"))
    error = await start_error({PLAIN_JAAS: None, "kbroker.jaas.file": str(file)})
    assert str(file) in error
    assert f"{shown} is not UTF-8. Save the file as UTF-8." in error


async def test_comments_and_other_sections_of_a_jaas_file_need_not_be_utf_8(tmp_path):
    text = (
        f"// Zugänge\nKafkaServer {{ /* für alle */ {jaas('PLAIN', user_carol=PASSWORD)} }};\n"
        f"Büro {{ {jaas('PLAIN', username='jürgen', password='größer')} }};"
    )
    (file := tmp_path / "jaas").write_bytes(text.encode("cp1252"))
    async with running("SASL_SSL", {PLAIN_JAAS: None, "kbroker.jaas.file": str(file)}) as rig:
        assert await rig.name(login("PLAIN", "carol")) == "carol"


def test_a_client_with_credentials_does_not_fall_back_to_plaintext():
    with pytest.raises(ConfigError, match=r"security\.protocol"):
        client_security(login("PLAIN"), clock=None)


@pytest.mark.slow
def test_a_plaintext_broker_imports_nothing_for_authentication():
    program = (
        "import sys; from kbroker.testing import broker\n"
        "with broker(in_process=True): print(*sys.modules)"
    )
    modules = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert "kbroker.broker.node.broker" in modules
    assert not {"kbroker.security.authentication", "cryptography", "jwt"} & set(modules)
