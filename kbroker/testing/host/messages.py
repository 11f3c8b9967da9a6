"""The results of the host's own methods, in the terms of `kbroker.harness.control.results`."""

from typing import NotRequired, TypedDict


class NodeAddress(TypedDict):
    """A node, and the address at which clients reach it."""

    id: int
    bootstrap: str


class Login(TypedDict):
    """What a client needs to reach a secure broker over SASL_SSL. The passwords are by user."""

    ca_file: str
    mechanism: str
    passwords: dict[str, str]


class Inputs(TypedDict):
    """The files and variables on which a broker depends. If not complete, there may be others."""

    files: list[str]
    variables: list[str]
    is_complete: bool


class Started(TypedDict):
    """A broker or cluster that serves clients. The client settings are by user, then by client."""

    broker: int
    bootstrap: str
    nodes: list[NodeAddress]
    registry_url: str | None
    login: Login | None
    is_checked: bool
    client_settings: dict[str, dict[str, dict[str, str]]]
    inputs: Inputs


class Report(TypedDict):
    """Lines for the person who reads the test's output. They may be empty."""

    text: str


class Stopped(Report):
    """The warnings at a broker's end. With `has_failures`, they name a bug in kbroker."""

    has_failures: NotRequired[bool]
