// Writes each order's invoice and offset in one transaction, with a producer for each partition.
// It follows examples/exactly_once in sarama's repository: after a failed transaction, it calls
// ResetOffset to get the order again. With --fixed, it ends the group's session instead, and
// exits if an abort fails.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/IBM/sarama"
)

const group = "billing"

var (
	brokers = strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	isFixed = slices.Contains(os.Args, "--fixed")
)

func main() {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	consumer, err := sarama.NewConsumerGroup(brokers, group, config)
	if err != nil {
		log.Fatal(err)
	}
	defer consumer.Close()
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()

	handler := &billing{}
	for running.Err() == nil {
		if err := consumer.Consume(running, []string{"orders"}, handler); err != nil {
			log.Fatalf("consuming: %v", err)
		}
	}
}

// billing keeps the producer of each partition from one session to the next.
type billing struct{ producers sync.Map }

func (*billing) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*billing) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (b *billing) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	member := sarama.NewConsumerGroupMetadataFromSession(session, group, nil)
	for {
		select {
		case <-session.Context().Done():
			return nil
		case order, isOpen := <-claim.Messages():
			if !isOpen {
				return nil
			}
			producer := b.producer(order.Partition)
			err := bill(producer, order, member)
			if producer.TxnStatus()&sarama.ProducerTxnFlagInError != 0 {
				b.producers.Delete(order.Partition)
				producer.Close()
			}
			if err == nil {
				continue
			}
			log.Printf("billing offset %d of partition %d: %v", order.Offset, order.Partition, err)
			if isFixed {
				return err // the next session begins at the committed offsets
			}
			session.ResetOffset(order.Topic, order.Partition, order.Offset, "")
		}
	}
}

func (b *billing) producer(partition int32) sarama.AsyncProducer {
	if known, ok := b.producers.Load(partition); ok {
		return known.(sarama.AsyncProducer)
	}
	config := sarama.NewConfig()
	config.Net.MaxOpenRequests = 1
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Idempotent = true
	config.Producer.Transaction.ID = fmt.Sprintf("billing-orders-%d", partition)
	// The example never reads Errors(). CommitTxn reports a failed write too.
	config.Producer.Return.Errors = !isFixed
	for {
		producer, err := sarama.NewAsyncProducer(brokers, config)
		if err == nil {
			b.producers.Store(partition, producer)
			return producer
		}
		log.Printf("creating a producer: %v", err)
	}
}

func bill(producer sarama.AsyncProducer, order *sarama.ConsumerMessage, member *sarama.ConsumerGroupMetadata) error {
	if err := producer.BeginTxn(); err != nil {
		return err
	}
	producer.Input() <- &sarama.ProducerMessage{
		Topic: "invoices",
		Key:   sarama.ByteEncoder(order.Key),
		Value: sarama.StringEncoder("invoice for " + string(order.Value)),
	}
	addOffset := func() error { return producer.AddMessageToTxnWithGroupMetadata(order, member, nil) }
	if err := retry(producer, addOffset); err != nil {
		return err
	}
	return retry(producer, producer.CommitTxn)
}

// retry repeats a step until it succeeds, the transaction is aborted, or the producer has failed.
func retry(producer sarama.AsyncProducer, step func() error) error {
	err := step()
	for err != nil {
		log.Printf("in a transaction: %v", err)
		switch status := producer.TxnStatus(); {
		case status&sarama.ProducerTxnFlagFatalError != 0:
			return err
		case status&sarama.ProducerTxnFlagAbortableError != 0:
			failure := producer.AbortTxn()
			if failure == nil {
				return err
			}
			if isFixed { // a later CommitTxn could succeed, although the transaction is aborted
				log.Fatalf("aborting: %v", failure)
			}
		default:
			err = step()
		}
	}
	return nil
}
