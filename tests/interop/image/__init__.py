"""Tests of the container image and its scripts."""
