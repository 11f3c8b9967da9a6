"""Checks of kbroker as users install it; `.ci/installs` runs them."""

# needs: micromamba gcc git
