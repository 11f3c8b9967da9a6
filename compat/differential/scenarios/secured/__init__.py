"""Scenarios for a broker with an authorizer, as `secured.secured_broker` configures it."""
