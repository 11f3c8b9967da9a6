"""Runs one scenario on running services, and collects the observations for the verdict."""
