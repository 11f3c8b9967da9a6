"""Security in three parts, each a layer of its own.

`model` has principals, credentials and ACLs, `authentication` has TLS and SASL, and
`authorization` has the authorizer. The rule of each API is in `kbroker.broker.access_rules`.
"""
