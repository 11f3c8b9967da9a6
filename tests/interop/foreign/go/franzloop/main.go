// franz-go: copies records in transactions with their offsets, until the first error.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func main() {
	bootstrap, source, target := strings.Split(os.Args[1], ","), os.Args[2], os.Args[3]
	options := []kgo.Opt{
		kgo.SeedBrokers(bootstrap...),
		kgo.TransactionalID(target),
		kgo.ConsumerGroup(target),
		kgo.ConsumeTopics(source),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.SessionTimeout(6 * time.Second),
		kgo.RequireStableFetchOffsets(),
	}
	if os.Getenv("GROUP_PROTOCOL") == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	session, err := kgo.NewGroupTransactSession(options...)
	must(err)
	ctx := context.Background()
	// This aborts a killed predecessor's transaction. Until then, its offsets cannot be fetched.
	_, _, err = session.Client().ProducerID(ctx)
	must(err)
	for {
		fetches := session.PollFetches(ctx)
		for _, failed := range fetches.Errors() {
			must(failed.Err)
		}
		must(session.Begin())
		var records []*kgo.Record
		fetches.EachRecord(func(record *kgo.Record) {
			records = append(records, &kgo.Record{Topic: target, Key: record.Key, Value: record.Value})
		})
		failure := session.ProduceSync(ctx, records...).FirstErr()
		_, err := session.End(ctx, kgo.TransactionEndTry(failure == nil))
		must(err)
		must(failure)
	}
}
