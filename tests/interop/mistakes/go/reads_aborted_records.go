package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func init() {
	applications["reads-aborted-records"] = func(ctx context.Context) {
		var stages sync.WaitGroup
		stages.Go(func() { billInTransactions(ctx) })
		stages.Go(func() { bookInvoices(ctx) })
		stages.Wait()
	}
}

func billInTransactions(ctx context.Context) {
	session, err := kgo.NewGroupTransactSession(franzOptions("billing", "orders",
		kgo.TransactionalID("billing-"+rand.Text()), kgo.TransactionTimeout(10*time.Second))...)
	must(err)
	defer session.Close()
	for ctx.Err() == nil {
		records := session.PollRecords(ctx, 50).Records()
		if len(records) == 0 {
			continue
		}
		must(session.Begin())
		var invoices []*kgo.Record
		for _, record := range records {
			// A larger one could never be written, and would abort every transaction that has it.
			if work(record.Value) && len(record.Value) < 999_000 {
				invoices = append(invoices, invoiceFor(record))
			}
		}
		ok := !failed(session.ProduceSync(context.Background(), invoices...).FirstErr())
		_, err := session.End(context.Background(), kgo.TransactionEndTry(ok))
		must(err)
	}
}

func bookInvoices(ctx context.Context) {
	isolation := kgo.ReadUncommitted() // the default
	if isTwin {
		isolation = kgo.ReadCommitted()
	}
	options := franzOptions("ledger", "invoices", kgo.ClientID("ledger"), kgo.FetchIsolationLevel(isolation))
	eachPoll(ctx, options, func(_ *kgo.Client, records []*kgo.Record) []*kgo.Record {
		for _, record := range records {
			// The file is named by the record's position, so a redelivery only replaces it.
			draft := "results/" + rand.Text()
			must(os.WriteFile(draft, []byte(string(record.Value)+"\n"), 0o644))
			must(os.Rename(draft, fmt.Sprintf("results/%d-%d.json", record.Partition, record.Offset)))
		}
		return records
	})
}
