"""Delivery to share groups (KIP-932).

These modules run at the leaders of the partitions that groups read, except `group_state` and
`offsets`, which run at the group coordinator. The state is stored by the share coordinator, in
`coordinators/share/`. Only `host` and `checks` are imported before a share group is used.
"""
