// Posts each order to an HTTP service and writes its invoice, at least once. It commits each poll
// once its writes are acknowledged, and holds up rebalances until then.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.DefaultProduceTopic("invoices"),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(),
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.CloseAllowingRebalance()
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()

	for {
		fetches := client.PollRecords(running, 500)
		if running.Err() != nil {
			return
		}
		fetches.EachError(func(topic string, partition int32, err error) {
			log.Printf("fetching %s-%d: %v", topic, partition, err)
			if errors.Is(err, kerr.UnknownTopicID) {
				os.Exit(1) // a client never reads a topic that was deleted and created again
			}
		})
		bill(client, fetches.Records())
		client.AllowRebalance()
	}
}

func bill(client *kgo.Client, orders []*kgo.Record) {
	var invoices []*kgo.Record
	for _, order := range orders {
		if json.Valid(order.Value) {
			post(order.Value)
			invoices = append(invoices, kgo.KeySliceRecord(order.Key, append([]byte("invoice for "), order.Value...)))
		}
	}
	if err := client.ProduceSync(context.Background(), invoices...).FirstErr(); err != nil {
		log.Fatalf("writing invoices: %v", err)
	}
	if err := client.CommitUncommittedOffsets(context.Background()); err != nil {
		log.Printf("committing: %v", err) // the orders come again
	}
}

// post retries until the service has taken the order.
func post(order []byte) {
	client := http.Client{Timeout: 2 * time.Second}
	for {
		response, err := client.Post(os.Getenv("MAILER_URL"), "application/json", bytes.NewReader(order))
		if err == nil {
			response.Body.Close()
			if response.StatusCode == http.StatusNoContent {
				return
			}
		}
		log.Printf("posting an order: %v", err)
		time.Sleep(100 * time.Millisecond)
	}
}
