"""The part of the test operations that runs beside each broker."""
