"""Delivery to share groups (KIP-932).

These modules run at the leaders of the partitions that groups read, except `group_state` and
`offsets`, which run at the group coordinator. The state is stored by the share coordinator, in
`coordinators/share/`. Only `host`, `context` and `checks` are imported before a group is used.

Each layer imports only those below it: `exchange` and `fetch` serve a request, `host` and `service`
put the parts together, `delivery` keeps the share partitions, `partition` drives one of them, and
`window` has its rules.
"""
