// Writes each order's invoice, and then commits the order. It follows "Explicit Commits" and
// "Writer" in kafka-go's README, which leave RequiredAcks at its default. With --fixed, the writer
// waits for all replicas.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/segmentio/kafka-go"
)

func main() {
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, GroupID: "billing", Topic: "orders"})
	defer reader.Close()
	writer := &kafka.Writer{
		Addr:         kafka.TCP(brokers...),
		Topic:        "invoices",
		Balancer:     &kafka.Hash{},
		BatchTimeout: time.Millisecond, // by default, each call waits a second for further records
	}
	if slices.Contains(os.Args, "--fixed") {
		writer.RequiredAcks = kafka.RequireAll
	}
	defer writer.Close()
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()

	for {
		order, err := reader.FetchMessage(running)
		if err != nil {
			log.Printf("fetching: %v", err)
			return
		}
		invoice := kafka.Message{Key: order.Key, Value: append([]byte("invoice for "), order.Value...)}
		if err := writer.WriteMessages(context.Background(), invoice); err != nil {
			log.Fatalf("writing: %v", err)
		}
		if err := reader.CommitMessages(context.Background(), order); err != nil {
			log.Fatalf("committing: %v", err)
		}
	}
}
