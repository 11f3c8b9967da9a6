"""Owns what an administrator asks of a cluster: topics, groups, configs, ACLs and the like."""
