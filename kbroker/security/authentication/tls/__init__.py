"""Key stores, trust stores, TLS contexts and the principals of certificates."""
