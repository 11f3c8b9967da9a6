"""The console in a real browser, and the metrics in a real Prometheus."""

# needs: java chromium prometheus
