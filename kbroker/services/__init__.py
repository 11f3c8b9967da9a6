"""The HTTP services beside a broker: console, metrics, test operations and schema registry."""
