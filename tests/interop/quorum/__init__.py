# needs: java namespaces tmpfs
