"""TLS and SASL in `authentication`, and the authorizer in `authorization`.

Principals, credentials and ACLs are in `kbroker.common.security`, and the rule of each API is in
`kbroker.broker.access_rules`.
"""
