// kafka-go before 0.4.48, whose Conn and Reader send API versions that Kafka 4.0 removed.
// test_old_protocol.py describes the arguments and the output.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/segmentio/kafka-go"
)

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func produce(ctx context.Context, bootstrap, topic string, codecs []string) {
	for _, codec := range codecs {
		writer := &kafka.Writer{
			Addr: kafka.TCP(bootstrap), Topic: topic, RequiredAcks: kafka.RequireAll, BatchSize: 3,
		}
		must(writer.Compression.UnmarshalText([]byte(codec)))
		var messages []kafka.Message
		for i := 0; i < 3; i++ {
			messages = append(messages, kafka.Message{Key: []byte(codec), Value: []byte(fmt.Sprint(i))})
		}
		must(writer.WriteMessages(ctx, messages...))
		must(writer.Close())
	}
}

func consume(ctx context.Context, bootstrap, topic string, count int) {
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: []string{bootstrap}, GroupID: topic, Topic: topic, MaxWait: 200 * time.Millisecond,
		StartOffset: kafka.FirstOffset, JoinGroupBackoff: 200 * time.Millisecond,
	})
	for i := 0; i < count; i++ {
		m, err := reader.FetchMessage(ctx)
		must(err)
		must(json.NewEncoder(os.Stdout).Encode([]any{m.Offset, string(m.Key), string(m.Value)}))
		must(reader.CommitMessages(ctx, m))
	}
	must(reader.Close())
}

func main() {
	bootstrap, command, topic := os.Args[1], os.Args[2], os.Args[3]
	ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	defer cancel()
	switch command {
	case "create", "delete":
		conn, err := kafka.DialContext(ctx, "tcp", bootstrap)
		must(err)
		must(conn.SetDeadline(time.Now().Add(30 * time.Second)))
		if command == "create" {
			must(conn.CreateTopics(kafka.TopicConfig{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}))
		} else {
			must(conn.DeleteTopics(topic))
		}
		must(conn.Close())
	case "produce":
		produce(ctx, bootstrap, topic, os.Args[4:])
	case "consume":
		count, err := strconv.Atoi(os.Args[4])
		must(err)
		consume(ctx, bootstrap, topic, count)
	default:
		must(fmt.Errorf("unknown command %q", command))
	}
}
