"""The start of the broker in the image. The scripts in /etc/kafka and /etc/confluent call it."""
