"""The parameters that several operations share."""

from typing import Annotated, Final

from kbroker.harness.control.errors import InvalidArgument, unknown
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.signatures import About
from kbroker.harness.control.targets import Filter, Target, named_kinds

WAIT_MAX_S: Final = 3600

Topic = Annotated[str, About("the name of the topic")]
Group = Annotated[str, About("the id of the group")]
RuleId = Annotated[int, About("the id of the rule")]
Seconds = Annotated[float, About("how many seconds to wait", maximum=WAIT_MAX_S, is_duration=True)]

OnlyApi = Annotated[str | None, About("only this API, such as Produce")]
OnlyNode = Annotated[int | None, About("only the node with this id")]
OnlyTopic = Annotated[str | None, About("only this topic")]
OnlyPartition = Annotated[int | None, About("only this partition")]
OnlyGroup = Annotated[str | None, About("only this group")]
OnlyClient = Annotated[str | None, About("only clients with this client.id")]
OnlyTransaction = Annotated[str | None, About("only this transactional.id")]


def check_filter(hub: Hub, wanted: Filter) -> None:
    """Raise InvalidArgument for a filter that no request could ever match."""
    hub.select(wanted.node)
    if wanted.api is None:
        return
    from kbroker.broker.apis import APIS  # imported late: commands do not need the handlers

    apis = {each.name: each for each in APIS}
    if wanted.api not in apis:
        raise unknown("API", wanted.api, apis)
    if wanted.api in ("SaslHandshake", "SaslAuthenticate"):
        raise InvalidArgument("Logins pass neither the fault rules nor the journal.")
    named = named_kinds(apis[wanted.api].request)
    if wanted.api == "Metadata":
        named.add("partition")  # only the response names partitions
    for kind in Target._fields:
        if getattr(wanted, kind) is not None and kind not in named:
            raise InvalidArgument(f"{wanted.api} requests name no {kind}, so none would match.")
