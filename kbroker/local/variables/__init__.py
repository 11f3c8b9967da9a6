"""Reads the variables of Apache's, Confluent's, Bitnami's and wurstmeister's images."""
