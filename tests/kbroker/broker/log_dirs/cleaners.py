"""Creates a log cleaner for logs without a broker."""

from kbroker.broker.log_dirs.cleaner import LogCleaner


def cleaner_of(rig):
    async def catch_up():
        raise AssertionError("a leader does not need the controller")

    return LogCleaner(rig.table, rig.store, rig.config, rig.clock, catch_up)
