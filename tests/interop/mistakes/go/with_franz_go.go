package main

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func franzOptions(group, topic string, more ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{
		kgo.SeedBrokers(brokers...),
		kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(500 * time.Millisecond),
		kgo.SessionTimeout(sessionTimeout),
		kgo.HeartbeatInterval(heartbeatInterval),
		kgo.MetadataMinAge(250 * time.Millisecond),
		kgo.DefaultProduceTopic("invoices"),
	}, more...)
}

// eachPoll passes each poll to the handler, and commits the records that it returns.
func eachPoll(ctx context.Context, options []kgo.Opt, handler func(*kgo.Client, []*kgo.Record) []*kgo.Record) {
	client, err := kgo.NewClient(append(options, kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll())...)
	must(err)
	defer client.CloseAllowingRebalance()
	for ctx.Err() == nil {
		if done := handler(client, client.PollRecords(ctx, 50).Records()); len(done) > 0 {
			failed(client.CommitRecords(context.Background(), done...))
		}
		client.AllowRebalance()
	}
	must(client.Flush(context.Background()))
}

// billed writes an invoice, and returns false after an error that a retry may overcome.
func billed(client *kgo.Client, record *kgo.Record) bool {
	err := client.ProduceSync(context.Background(), invoiceFor(record)).FirstErr()
	return !failed(err) || errors.Is(err, kerr.MessageTooLarge)
}

func invoiceFor(record *kgo.Record) *kgo.Record {
	return &kgo.Record{Key: record.Key, Value: record.Value}
}
