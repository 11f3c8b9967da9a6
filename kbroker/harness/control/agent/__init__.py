"""The code that runs beside each broker to carry out test operations and inject faults."""
