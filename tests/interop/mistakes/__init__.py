"""Faulty applications from public reports, each with a corrected twin."""

# needs: java go node
