"""The schema registry with stock clients."""

# needs: java go node
