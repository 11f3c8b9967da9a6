"""Authorization: Kafka's StandardAuthorizer, and in `rules/` the rule of each API.

Handlers may ask the authorizer, and rules call handlers, so the two are separate layers. A node
without an authorizer does not import this package.
"""
