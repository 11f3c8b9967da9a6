"""`--secure` and `secure=True`: TLS, SASL and ACLs with generated certificates and passwords.

The key `kbroker.secure.dir` names a directory with the secrets. `local.settings.broker_settings`
replaces it with Kafka's own keys, so that no configuration file has to hold a password.
"""

from typing import Final

SECURE_DIR: Final = "kbroker.secure.dir"
SECRETS_FILE: Final = "secrets.json"
ADMIN: Final = "admin"  # a super user
USERS: Final = (ADMIN, "alice", "bob")
