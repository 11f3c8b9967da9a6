"""Run the scripts of docs/guides, and compare their output with their pages."""

# needs: java go node
