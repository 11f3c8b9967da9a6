"""What a drill has seen of a service."""
