"""Replication: followers fetch from leaders, and leaders have the controller commit ISRs."""
