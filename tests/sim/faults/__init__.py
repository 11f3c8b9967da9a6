"""The faults and the optional features that a seed draws."""
