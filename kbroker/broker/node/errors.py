"""Errors that stop a broker, each with a sentence for the person who started it."""


class BrokerStopped(Exception):
    """The broker could not continue. The message is one sentence for the operator."""


class StartupError(BrokerStopped):
    """The broker could not start."""
