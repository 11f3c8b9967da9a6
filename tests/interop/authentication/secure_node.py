"""A node with a listener of each protocol, configured alike for kbroker and Apache Kafka."""

import itertools
import subprocess
import time

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import pkcs12

from kbroker.compat.brokers import HOST
from kbroker.compat.kit.ports import free_ports
from kbroker.config.files.properties import properties_text
from tests.interop.quorum.nodes import Node
from tests.kbroker.security.authentication.secured_broker import (
    CA,
    MECHANISMS,
    PASSWORD,
    claims,
    jaas,
    jwks,
    signed,
)

OAUTH = "org.apache.kafka.common.security.oauthbearer"
VALIDATOR = f"{OAUTH}.OAuthBearerValidatorCallbackHandler"
KEY_PASSWORD = "key sesame"
CLIENT_SUBJECT = r"1.2.840.113549.1.9.1=a@b.c,CN=a\=b#\,c,O=Example"
ADD_SCRAM = [
    f"--add-scram=SCRAM-SHA-{bits}=[name=alice,password={PASSWORD}]" for bits in (256, 512)
]
LISTENERS = ("PLAINTEXT", "CONTROLLER", "SSL", "SASL_SSL", "SASL_PLAINTEXT")


class Files:
    """Stores written by Java's keytool, a JAAS file, and the keys and tokens of a provider."""

    def __init__(self, folder):
        self.folder = folder
        self._numbers = itertools.count()
        now_s = int(time.time())
        own = {"username": "alice", "password": PASSWORD}
        plain = jaas("PLAIN", **own, user_alice=PASSWORD, user_bob=PASSWORD, user_carol=PASSWORD)
        for name, text in {
            "ca.pem": CA.certificate,
            "right.pem": CA.issue(CLIENT_SUBJECT),
            "wrong.pem": type(CA)().issue(CLIENT_SUBJECT),
            "jwks": jwks(),
            "right.jwt": signed(claims(now_s)),
            "wrong.jwt": signed(claims(now_s), key="second"),
            "jaas": f"KafkaServer {{\n{plain}\n{jaas('SCRAM-SHA-256', **own)}\n}};",
        }.items():
            (folder / name).write_text(text)
        pem = CA.issue("CN=broker", [HOST, "localhost"]).encode()
        (folder / "key.p12").write_bytes(
            pkcs12.serialize_key_and_certificates(
                b"key",
                serialization.load_pem_private_key(pem, None),
                x509.load_pem_x509_certificate(pem),
                None,
                serialization.BestAvailableEncryption(PASSWORD.encode()),
            )
        )
        self.keytool(
            "-importkeystore -srckeystore key.p12 -destkeystore key.jks -deststoretype JKS",
            "-alias",
            "key",
            *("-srcstorepass", PASSWORD, "-destkeypass", KEY_PASSWORD),
        )
        self.keytool("-importcert -file ca.pem -keystore trust.p12")
        urls = ",".join(f"file:{self / name}" for name in ("jwks", "right.jwt", "wrong.jwt"))
        self.java_options = f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={urls}"
        self.server_options = (
            f"{self.java_options} -Djava.security.auth.login.config={self / 'jaas'}"
        )
        self.trust = {
            "ssl.truststore.location": self / "trust.p12",
            "ssl.truststore.password": PASSWORD,
        }
        self.stores = self.trust | {
            "ssl.keystore.location": self / "key.jks",
            "ssl.keystore.password": PASSWORD,
            "ssl.key.password": KEY_PASSWORD,
        }

    def __truediv__(self, name):
        return str(self.folder / name)

    def keytool(self, words, *more):
        command = ["keytool", "-J-XX:TieredStopAtLevel=1", *words.split(), *more, "-noprompt"]
        subprocess.run([*command, "-storepass", PASSWORD], cwd=self.folder, check=True)

    def command_config(self, properties):
        """Write the properties of a SASL_SSL client, and return the path."""
        path = self.folder / f"client{next(self._numbers)}.properties"
        path.write_text(
            properties_text({"security.protocol": "SASL_SSL", **self.trust, **properties})
        )
        return str(path)


class SecureNode(Node):
    """A node whose SASL_SSL listener takes signed tokens, and SASL_PLAINTEXT unsigned ones."""

    def __init__(self, folder, files, *, is_ours):
        ports = self.ports = dict(zip(LISTENERS, free_ports(len(LISTENERS)), strict=True))
        protocols = {name: name for name in LISTENERS} | {"CONTROLLER": "PLAINTEXT"}
        signing, unsigned = "listener.name.sasl_ssl", "listener.name.sasl_plaintext"
        settings = {
            **files.stores,
            "listeners": ",".join(f"{name}://{self.address(name)}" for name in LISTENERS),
            "listener.security.protocol.map": ",".join(map(":".join, protocols.items())),
            "ssl.client.auth": "required",
            "sasl.enabled.mechanisms": ",".join(MECHANISMS),
            "delegation.token.secret.key": "token sesame",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS;User:alice;"
            r"User:1.2.840.113549.1.9.1=#16056140622e63,CN=a\\=b\\#\\,c,O=Example",
            f"{unsigned}.oauthbearer.sasl.jaas.config": jaas("OAUTHBEARER"),
            f"{unsigned}.plain.connections.max.reauth.ms": "600000",
            f"{signing}.scram-sha-512.connections.max.reauth.ms": "3000",
            f"{signing}.oauthbearer.sasl.jaas.config": jaas("OAUTHBEARER"),
            f"{signing}.oauthbearer.sasl.server.callback.handler.class": VALIDATOR,
            f"{signing}.sasl.oauthbearer.jwks.endpoint.url": f"file:{files / 'jwks'}",
            "sasl.oauthbearer.expected.issuer": "issuer",
            "sasl.oauthbearer.expected.audience": "kafka",
        }
        super().__init__(
            folder,
            1,
            is_ours=is_ours,
            ports=(ports["PLAINTEXT"], ports["CONTROLLER"]),
            quorum={"controller.quorum.voters": f"1@{self.address('CONTROLLER')}"},
            settings=settings,
            format_options=ADD_SCRAM,
        )

    def address(self, listener):
        return f"{HOST}:{self.ports[listener]}"
