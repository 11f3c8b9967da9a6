"""Owns configuration as text: properties files, providers and the image's conventions."""
