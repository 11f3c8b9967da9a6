// franz-go: the application of tests/interop/chaos/pipeline.py. Arguments: the number of records, and
// bootstrap addresses.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

var ctx = context.Background()

type application string // its bootstrap addresses

func (a application) must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, a, err)
		os.Exit(1)
	}
}

// mustUnlessEvicted accepts the errors of a member that the group has gone on without.
func (a application) mustUnlessEvicted(err error) {
	for _, lost := range []error{kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress} {
		if errors.Is(err, lost) {
			return
		}
	}
	a.must(err)
}

func (a application) seeds() kgo.Opt {
	return kgo.SeedBrokers(strings.Split(string(a), ",")...)
}

func (a application) member(group, topic string, more ...kgo.Opt) []kgo.Opt {
	return append(more, a.seeds(), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}

func (a application) write(count int) {
	client, err := kgo.NewClient(a.seeds())
	a.must(err)
	for number := range count {
		record := kgo.KeyStringRecord(strconv.Itoa(number%5), strconv.Itoa(number))
		record.Topic = "in"
		client.Produce(ctx, record, func(_ *kgo.Record, err error) { a.must(err) })
		time.Sleep(30 * time.Millisecond)
	}
}

func (a application) copy() {
	session, err := kgo.NewGroupTransactSession(a.member("copy", "in", kgo.TransactionalID("copy"))...)
	a.must(err)
	for {
		fetches := session.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { a.mustUnlessEvicted(err) })
		a.must(session.Begin())
		var records []*kgo.Record
		fetches.EachRecord(func(record *kgo.Record) {
			records = append(records, &kgo.Record{Topic: "out", Key: record.Key, Value: record.Value})
		})
		a.must(session.ProduceSync(ctx, records...).FirstErr())
		_, err := session.End(ctx, kgo.TryCommit)
		a.mustUnlessEvicted(err)
	}
}

func (a application) read() {
	client, err := kgo.NewClient(a.member("read", "out", kgo.DisableAutoCommit())...)
	a.must(err)
	for {
		// After a refused commit, franz-go rejoins and keeps its positions. So the commit must be
		// repeated even if no more records come.
		limited, cancel := context.WithTimeout(ctx, time.Second)
		fetches := client.PollFetches(limited)
		cancel()
		fetches.EachError(func(_ string, _ int32, err error) {
			if !errors.Is(err, context.DeadlineExceeded) {
				a.mustUnlessEvicted(err)
			}
		})
		fetches.EachRecord(func(record *kgo.Record) { fmt.Println(a, string(record.Value)) })
		a.mustUnlessEvicted(client.CommitUncommittedOffsets(ctx))
	}
}

func main() {
	count, err := strconv.Atoi(os.Args[1])
	application("").must(err)
	for _, bootstrap := range os.Args[2:] {
		go application(bootstrap).write(count)
		go application(bootstrap).copy()
		go application(bootstrap).read()
	}
	select {}
}
