"""Runs one round on a started system, and collects the observations for the judge."""
