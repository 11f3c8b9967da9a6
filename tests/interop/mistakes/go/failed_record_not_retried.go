package main

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func init() {
	applications["failed-record-not-retried"] = func(ctx context.Context) {
		options := franzOptions("billing", "orders", kgo.RecordDeliveryTimeout(2*time.Second), kgo.ProducerLinger(0))
		eachPoll(ctx, options, func(client *kgo.Client, records []*kgo.Record) (done []*kgo.Record) {
			bill := func(record *kgo.Record) bool {
				return !work(record.Value) || billed(client, record)
			}
			for _, record := range records {
				ok := bill(record)
				for isTwin && !ok {
					ok = bill(record)
				}
				if ok { // the team believes that Kafka delivers an uncommitted record again
					done = append(done, record)
				}
			}
			return done
		})
	}
}
