"""Owns a node's log directories at its start: finds, formats and opens them."""
