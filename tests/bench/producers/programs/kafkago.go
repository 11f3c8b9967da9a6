package main

import (
	"context"

	"github.com/segmentio/kafka-go"
)

func init() {
	libraries["kafka-go"] = func(bootstrap, topic, codec string, values [][]byte) {
		transport := &kafka.Transport{MetadataTopics: []string{topic}}
		defer transport.CloseIdleConnections()
		writer := &kafka.Writer{
			Addr: kafka.TCP(bootstrap), Topic: topic, Transport: transport,
			RequiredAcks: kafka.RequireAll, BatchTimeout: linger,
		}
		must(writer.Compression.UnmarshalText([]byte(codec)))
		var messages []kafka.Message
		for _, value := range values {
			messages = append(messages, kafka.Message{Value: value})
		}
		must(writer.WriteMessages(context.Background(), messages...))
		must(writer.Close())
	}
}
