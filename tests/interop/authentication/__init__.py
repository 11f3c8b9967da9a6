"""TLS, SASL and delegation tokens, with stock clients, Kafka's tools and single frames."""

# needs: java
