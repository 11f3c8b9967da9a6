"""Runs the brokers, the user's services and their TCP relays, and runs scenarios on them.

`start_system` starts them all and gives a `LiveSystem`. Each scenario then gets one round:

1. `round_runner.run_round` begins a `LiveRound`, and writes the first portion of the input: the
   user's sample records (the seed), with fresh ids.
2. `context/` drives the service to the request or call that the scenario targets, which the
   `Interceptor` holds. It injects the fault, and then restores the service.
3. `run_round` writes the last portion, and waits for the results. Each wait goes through
   `Progress`, which has the `Watch` read the brokers and add new results to the `Ledger`.
4. `rounds/observation.py` sums up the round as `Observations`. The judge gets those, and the
   input and results in the `Ledger`.

After the last scenario on these brokers, `round_runner.conclude` waits for late results, and
`stop_services` stops the service.
"""
