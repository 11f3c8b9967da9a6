"""The kinds of randomized simulation. `python -m tests.sim.storm` runs them."""
