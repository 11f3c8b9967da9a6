"""Membership and assignments of share groups (KIP-932). Delivery is in `share_delivery/`."""
