"""The compatibility suite, which `kbroker compat` runs. README.md describes its parts."""
