"""The keys that SCRAM derives from a password (RFC 5802), and the HMAC of a delegation token."""

import hashlib
import hmac
from dataclasses import dataclass
from typing import Final

from kbroker.wire.records.user_scram_credential_record import UserScramCredentialRecord

ITERATIONS_MIN: Final = 4096
ITERATIONS_MAX: Final = 16_384
SALT_BYTES: Final = 24


@dataclass(frozen=True, slots=True)
class ScramMechanism:
    """SCRAM with one hash function. `code` identifies it in requests and metadata records."""

    name: str
    code: int
    hash_name: str

    def salt_password(self, password: str, salt: bytes, iterations: int) -> bytes:
        """Return the salted password. Like Kafka, this uses plain UTF-8 without SASLprep."""
        encoded = password.encode(errors="surrogateescape")
        return hashlib.pbkdf2_hmac(self.hash_name, encoded, salt, iterations)

    def sign(self, key: bytes, message: bytes) -> bytes:
        return hmac.digest(key, message, self.hash_name)

    def client_key(self, salted_password: bytes) -> bytes:
        return self.sign(salted_password, b"Client Key")

    def server_key(self, salted_password: bytes) -> bytes:
        return self.sign(salted_password, b"Server Key")

    def stored_key(self, client_key: bytes) -> bytes:
        return hashlib.new(self.hash_name, client_key).digest()

    def credential(
        self, user: str, salted_password: bytes, salt: bytes, iterations: int
    ) -> UserScramCredentialRecord:
        """Return the record that a broker stores to verify the user's password."""
        return UserScramCredentialRecord(
            name=user,
            mechanism=self.code,
            salt=salt,
            stored_key=self.stored_key(self.client_key(salted_password)),
            server_key=self.server_key(salted_password),
            iterations=iterations,
        )


_MECHANISMS: Final = (
    ScramMechanism("SCRAM-SHA-256", 1, "sha256"),
    ScramMechanism("SCRAM-SHA-512", 2, "sha512"),
)
SCRAM_BY_NAME: Final = {each.name: each for each in _MECHANISMS}
SCRAM_BY_CODE: Final = {each.code: each for each in _MECHANISMS}


def token_hmac(secret_key: str, token_id: str) -> bytes:
    """Return a delegation token's HMAC, whose base64 form is the token's SCRAM password."""
    return hmac.digest(secret_key.encode(), token_id.encode(), "sha512")
