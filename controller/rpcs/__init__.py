"""Converts Raft messages to and from Kafka requests and responses, one module per API.

`table.py` finds the module for a message. `request_of` builds an outgoing request, and `reply_of`
converts its response. `question_of` converts an incoming request, and `response_of` builds its
response. Source: org.apache.kafka.raft.RaftUtil, KafkaRaftClient.
"""
