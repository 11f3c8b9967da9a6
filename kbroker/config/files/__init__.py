"""Owns configuration that is still text: properties files, providers and the image's conventions."""
