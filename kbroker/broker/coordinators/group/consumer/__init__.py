"""Consumer groups of KIP-848, built on `modern`.

`rules` decides on heartbeats, with `assignors`, `reconciliation` and `regexes`. `migration`
converts groups from and to classic ones, and `classic_members` serves classic members meanwhile.
"""
