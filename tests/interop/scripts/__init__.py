"""Tests of the image's versions of Kafka's scripts, without a container."""

# needs: java nc
