"""Finds the certificate authorities that the system trusts, for Python's `ssl`."""

import os
import ssl
from typing import Final

# Those of Debian, Red Hat, SUSE, and macOS or Alpine.
SYSTEM_FILES: Final = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
)


def trust_the_system(context: ssl.SSLContext) -> ssl.SSLContext:
    """Add the system's CAs, or those that SSL_CERT_FILE names, and return the context."""
    context.load_default_certs()
    paths = ssl.get_default_verify_paths()  # each is None unless it exists
    # The archive's Python looks where the machine that built it keeps them.
    if not (paths.cafile or paths.capath or paths.openssl_cafile_env in os.environ):
        for path in filter(os.path.isfile, SYSTEM_FILES):
            context.load_verify_locations(path)
    return context
