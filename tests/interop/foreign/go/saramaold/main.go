// Sarama set to an old Kafka version. test_old_protocol.py describes the arguments and the output.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/IBM/sarama"
)

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func produce(brokers []string, config *sarama.Config, topic string, codecs []string) {
	config.Producer.Return.Successes = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Flush.Messages = 3
	config.Producer.Flush.Frequency = 100 * time.Millisecond
	for _, codec := range codecs {
		must(config.Producer.Compression.UnmarshalText([]byte(codec)))
		producer, err := sarama.NewSyncProducer(brokers, config)
		must(err)
		var messages []*sarama.ProducerMessage
		for i := range 3 {
			messages = append(messages, &sarama.ProducerMessage{
				Topic: topic, Key: sarama.StringEncoder(codec), Value: sarama.StringEncoder(fmt.Sprint(i)),
			})
		}
		must(producer.SendMessages(messages))
		must(producer.Close())
	}
}

// reading prints records and ends the session after `left` of them.
type reading struct {
	left   int
	finish context.CancelFunc
}

func (*reading) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*reading) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (r *reading) ConsumeClaim(s sarama.ConsumerGroupSession, c sarama.ConsumerGroupClaim) error {
	for m := range c.Messages() {
		must(json.NewEncoder(os.Stdout).Encode([]any{m.Offset, string(m.Key), string(m.Value)}))
		s.MarkMessage(m, "")
		if r.left--; r.left == 0 {
			s.Commit()
			r.finish()
			break
		}
	}
	return nil
}

func consume(brokers []string, config *sarama.Config, topic string, count int) {
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.MaxWaitTime = 100 * time.Millisecond
	ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	members, err := sarama.NewConsumerGroup(brokers, topic, config)
	must(err)
	handler := &reading{left: count, finish: cancel}
	for ctx.Err() == nil {
		must(members.Consume(ctx, []string{topic}, handler))
	}
	must(members.Close())
}

func main() {
	version, err := sarama.ParseKafkaVersion(os.Args[1])
	must(err)
	brokers, command, topic := os.Args[2:3], os.Args[3], os.Args[4]
	config := sarama.NewConfig()
	config.Version = version
	config.Metadata.Retry.Max = 30
	switch command {
	case "create", "delete":
		admin, err := sarama.NewClusterAdmin(brokers, config)
		must(err)
		if command == "create" {
			detail := &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1}
			must(admin.CreateTopic(topic, detail, false))
		} else {
			must(admin.DeleteTopic(topic))
		}
		must(admin.Close())
	case "produce":
		produce(brokers, config, topic, os.Args[5:])
	case "consume":
		count, err := strconv.Atoi(os.Args[5])
		must(err)
		consume(brokers, config, topic, count)
	default:
		must(fmt.Errorf("unknown command %q", command))
	}
}
