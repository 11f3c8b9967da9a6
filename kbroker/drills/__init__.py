"""Runs an application through one trouble after another, and reports what each did to it."""
