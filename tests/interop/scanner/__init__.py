"""Fuzzes the compiled record scanner under AddressSanitizer."""

# needs: gcc
