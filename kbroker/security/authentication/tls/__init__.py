"""Key stores, trust stores, TLS sessions and the principals of certificates."""

from typing import Final

# Encrypted or received at a time. OpenSSL's memory buffers never shrink, so this bounds what a
# connection keeps.
PIECE_BYTES: Final = 64 * 1024
RECORD_BYTES: Final = 16 * 1024
