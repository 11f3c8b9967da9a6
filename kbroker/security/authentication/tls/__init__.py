"""Key stores, trust stores, TLS sessions and the principals of certificates."""

import warnings
from typing import Final

# Encrypted or received at a time. OpenSSL's memory buffers never shrink, so this bounds what a
# connection keeps.
PIECE_BYTES: Final = 64 * 1024
RECORD_BYTES: Final = 16 * 1024

# Java accepts names such as C=Unknown, keytool's default, which cryptography reads with a warning.
warnings.filterwarnings("ignore", "Attribute's length must be", UserWarning, rf"{__name__}\.")
# kbroker has its own error for a listener's DSA key, and accepts other DSA keys as Java does.
warnings.filterwarnings("ignore", "DSA is deprecated", UserWarning, rf"{__name__}\.")
