"""Runs the brokers, the links and the service, and runs rounds on them.

`start_system` gives a `LiveSystem`, which has all that lasts one start. For each scenario:

1. `round_runner.run_round` begins a `LiveRound`, and writes the first portion of a new copy of the
   seed.
2. `context/` brings about the scenario's moment, at which the `Interceptor` holds a call of the
   service. It runs the fault's action, and then restores the service.
3. `run_round` writes the last portion, and waits for the results. Each wait goes through
   `Progress`, which has the `Watch` read the brokers and enter new results into the ledger.
4. `rounds/observation.py` sums up the round as `Observations`. The judge gets those and the
   ledger's pages.

After the last scenario of a start, `round_runner.conclude` waits for late results and stops the
service.
"""
