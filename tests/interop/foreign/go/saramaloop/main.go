// Sarama: copies records in transactions with their offsets, until the first error. Each partition has
// a producer of its own, as Sarama reads partitions side by side.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"
)

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func config() *sarama.Config {
	config := sarama.NewConfig()
	config.Version = sarama.MaxVersion
	config.Producer.Return.Successes = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Idempotent = true
	config.Net.MaxOpenRequests = 1
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Group.Session.Timeout = 6 * time.Second
	config.Consumer.Group.Heartbeat.Interval = time.Second
	return config
}

type copying struct {
	bootstrap []string
	target    string
}

func (copying) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (copying) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (c copying) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	settings := config()
	settings.Producer.Transaction.ID = fmt.Sprintf("%s-%d", c.target, claim.Partition())
	// A successor fences this producer only once it has the offsets, which an open transaction holds back.
	settings.Producer.Transaction.Timeout = 5 * time.Second
	producer, err := sarama.NewSyncProducer(c.bootstrap, settings)
	must(err)
	defer producer.Close()
	for message := range claim.Messages() {
		must(producer.BeginTxn())
		for began := time.Now(); ; message = <-claim.Messages() {
			_, _, err := producer.SendMessage(&sarama.ProducerMessage{
				Topic: c.target, Key: sarama.ByteEncoder(message.Key), Value: sarama.ByteEncoder(message.Value),
			})
			must(err)
			// Each send is a round trip, so on a busy machine a fixed number of them could time out every time.
			if len(claim.Messages()) == 0 || time.Since(began) > time.Second {
				break
			}
		}
		must(producer.AddMessageToTxn(message, c.target, nil))
		must(producer.CommitTxn())
	}
	return nil
}

func main() {
	bootstrap, source, target := strings.Split(os.Args[1], ","), os.Args[2], os.Args[3]
	group, err := sarama.NewConsumerGroup(bootstrap, target, config())
	must(err)
	for {
		must(group.Consume(context.Background(), []string{source}, copying{bootstrap, target}))
	}
}
