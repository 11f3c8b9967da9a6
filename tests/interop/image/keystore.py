"""Makes a broker's keystore as users do, with Java's keytool."""

from tests.interop.image.engine import require, run

PASSWORD = "changeit"


def make_keystore(path):
    """Write a PKCS #12 store with a key for this computer, and return its certificate as PEM."""
    require("keytool")
    store = ("-keystore", path, "-storepass", PASSWORD, "-alias", "kafka")
    name = ("-dname", "CN=localhost", "-ext", "SAN=DNS:localhost,IP:127.0.0.1")
    run("keytool", "-genkeypair", "-keyalg", "RSA", *name, *store)
    return run("keytool", "-exportcert", "-rfc", *store).stdout
