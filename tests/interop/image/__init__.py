"""Tests of the container image and its scripts."""

# needs: java go node podman namespaces docker-compose nc
