"""Runs a scenario on the scripted service, and writes down what the drill does to it.

| step | meaning |
|---|---|
| reach, release | the moment has come; its call goes on |
| an operation with its arguments | a test operation; those that only read are left out |
| SIGTERM 1, run 2 | an instance gets a signal; it is started |
| input | records are written |
| 8s, until 8s | a wait from now; one from the moment |
| met ..., hit | a wait for such a request of the service; for a hit of a rule |
| consumed, settled | a wait until the input is committed; until it is handled in a stable group |
| paused | a wait of limited length for the service to handle its input |
| spare 2 | a check that other nodes can take over from that one |
| follow in | the drill reads a topic from its new ends |
| hold join | the next such request is held |

The input is the topic `in`, the results are in `out`, and the group is `g`. Node 2 serves the
calls, and node 3 is the coordinator.
"""

from itertools import count, groupby

from kbroker.drills.run.context import brokers
from kbroker.drills.run.context.brokers import RoundBrokers
from kbroker.drills.run.context.feed import RoundFeed
from kbroker.drills.run.context.round_context import RoundContext
from tests.kbroker.drills.run import scripted
from tests.kbroker.drills.run.worlds import World
from tests.kbroker.drills.samples import scenario

ORDERS = 40  # so that each step has input left to write
PAUSE_S = 0.3  # shorter waits only let something arrive
CONFIGS = {"cleanup.policy": "delete", "retention.ms": "1000", "min.insync.replicas": "2"}
CONFIGS |= {"max.message.bytes": "1000", "compression.type": "producer"}
CONFIGS |= {"message.timestamp.type": "CreateTime"}


class Script:
    def __init__(self, monkeypatch, **seen):
        monkeypatch.setattr(scripted, "ORDERS", ORDERS)
        self.world, self.configs = World(monkeypatch, **seen), dict(CONFIGS)
        self.writes, self._steps, self._is_on = [], [], False
        self._patch, self._rule_ids = monkeypatch.setattr, count(1)
        self._follow_context()
        self._follow_brokers()
        processes = self.world.processes
        for name in ("send", "begin_stop"):
            self._spy(processes, name, lambda number, which: f"{which.name} {number}")
        self._spy(processes, "start", lambda number, **_: f"run {number}")
        self._spy(self.world.live.feeder, "write", self._on_write)

    async def of(self, name):
        """Return the steps, without a first `reach`, and with the reason if the drill gives up."""
        self.verdict = await self.world.verdict_on(scenario(name))
        steps = [step for step, _ in groupby(self._steps)]
        steps += filter(None, [self.verdict.observed.unreached])
        return "; ".join(steps[1:] if steps[0] == "reach" else ["first", *steps])

    def _follow_context(self):
        run_round, reach, write_rest = (
            RoundContext.run_round,
            RoundContext.reach,
            RoundFeed.write_rest,
        )

        async def playing(context):
            self._is_on = True
            return await run_round(context)

        async def reaching(context, **arguments):
            self._is_on = False
            await reach(context, **arguments)
            self._is_on = True
            self._steps.append("reach")

        async def ending(feed):
            self._is_on = False
            await write_rest(feed)

        def sleep(_, seconds, since_moment=False):
            return seconds >= PAUSE_S and "until " * since_moment + f"{seconds:g}s"

        self._patch(RoundContext, "run_round", playing)
        self._patch(RoundContext, "reach", reaching)
        self._patch(RoundFeed, "write_rest", ending)
        self._spy(RoundContext, "release", lambda context: context.call and "release")
        self._spy(RoundContext, "sleep", sleep)
        self._spy(RoundContext, "wait_settled", lambda _: "settled")
        self._spy(RoundContext, "wait_paused", lambda *_: "paused")
        self._spy(RoundContext, "holding", lambda _, site: site and f"hold {site}")
        self._spy(RoundContext, "close_idle_links", lambda _: "close links")

    def _follow_brokers(self):
        perform = RoundBrokers.perform

        async def performing(own, operation, **arguments):
            result = await perform(own, operation, **arguments)
            if not operation.endswith(".get"):
                arguments.pop("timeout", None)
                self._note(_text(operation, **arguments))
            is_rule = operation.startswith("faults.") and operation != "faults.remove"
            return result | {"configs": self.configs, "id": is_rule and next(self._rule_ids)}

        self._patch(RoundBrokers, "perform", performing)
        self._spy(RoundBrokers, "wait_met", lambda _, *apis, **rest: _text("met", *apis, **rest))
        self._spy(RoundBrokers, "wait_hit", lambda _, rule: f"hit rule={rule}")
        self._spy(RoundBrokers, "wait_consumed", lambda _: "consumed")
        self._spy(RoundBrokers, "check_dispensable", lambda _, node: f"spare {node}")
        self._spy(RoundBrokers, "note_truncation", lambda _, topic: f"follow {topic}")
        self._spy(brokers, "fence_producer", lambda _, name: f"fence {name}")
        self._spy(brokers, "commit_offsets", self._on_commit)

    def _on_write(self, topic, entries, *_):
        self.writes += [(topic, each) for each in entries] if self._is_on else []
        return "input" if topic == "in" else f"input to {topic}"

    def _on_commit(self, _, group, offsets):
        return f"commit of {group} +{max(offsets.values()) - self.world.done}"

    def _spy(self, owner, name, describe):
        def spied(*arguments, **more):
            self._note(describe(*arguments, **more))
            return real(*arguments, **more)

        real = getattr(owner, name)
        self._patch(owner, name, spied)

    def _note(self, step):
        if step and self._is_on:
            self._steps.append(step)


def _text(*words, **arguments):
    """Spell arguments as a command line would. Those of a dict stand for themselves."""

    def spelled(value):
        if isinstance(value, dict):
            return " ".join(f"{key}={spelled(each)}" for key, each in value.items())
        if isinstance(value, list | tuple):
            return ",".join(map(spelled, value))
        return f"{value:g}" if isinstance(value, float) else str(value)

    given = ((key, each) for key, each in sorted(arguments.items()) if each not in (None, (), {}))
    return " ".join([*words, *(spelled(e if isinstance(e, dict) else {k: e}) for k, e in given)])
