"""Delivery to share groups (KIP-932).

`state/` is the share coordinator. The other modules run at the leaders of the partitions that
groups read, except `group_state`, which runs at the group coordinator. Only `host` is imported
before a share group is used.
"""
