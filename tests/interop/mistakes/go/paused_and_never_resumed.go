package main

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func init() {
	applications["paused-and-never-resumed"] = func(ctx context.Context) {
		options := franzOptions("billing", "orders", kgo.RecordDeliveryTimeout(2*time.Second), kgo.ProducerLinger(0))
		eachPoll(ctx, options, func(client *kgo.Client, records []*kgo.Record) (done []*kgo.Record) {
			heldBack := map[int32]bool{}
			for _, record := range records {
				if heldBack[record.Partition] {
					continue
				}
				if work(record.Value) && !billed(client, record) {
					heldBack[record.Partition] = true
					holdBack(client, record)
					continue
				}
				done = append(done, record)
			}
			return done
		})
	}
}

// holdBack pauses a record's partition, and rewinds it to that record.
func holdBack(client *kgo.Client, record *kgo.Record) {
	partition := map[string][]int32{record.Topic: {record.Partition}}
	client.PauseFetchPartitions(partition) // the team believes that the next rebalance ends the pause
	client.SetOffsets(map[string]map[int32]kgo.EpochOffset{
		record.Topic: {record.Partition: {Epoch: -1, Offset: record.Offset}},
	})
	if isTwin {
		time.AfterFunc(500*time.Millisecond, func() { client.ResumeFetchPartitions(partition) })
	}
}
