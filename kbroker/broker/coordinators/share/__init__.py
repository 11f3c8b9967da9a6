"""The share coordinator, which keeps the delivery state of groups in __share_group_state."""
