"""Tests of `kbroker compat` itself. An installed package does not have them."""
