"""The invariants that a simulation checks, and the models behind them."""
