"""The archive and the libraries for Java, Go and Node, used from built files as users do."""

# needs: java go node ps gcc namespaces gradle
