package main

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Only a GroupTransactSession sends offsets in a transaction. It is a consumer and a producer in one.
var sessions sync.Map // by the consumer's id

func franzOptions(c command) []kgo.Opt {
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(c.Bootstrap, ",")...)}
	if c.ClientID != "" {
		options = append(options, kgo.ClientID(c.ClientID))
	}
	if c.TransactionalID != "" {
		options = append(options, kgo.TransactionalID(c.TransactionalID))
	}
	return options
}

func franzProducer(c command) (client, error) {
	options := franzOptions(c)
	if c.Idempotent != nil && !*c.Idempotent {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	if c.Acks != nil {
		acks := map[int]kgo.Acks{-1: kgo.AllISRAcks(), 0: kgo.NoAck(), 1: kgo.LeaderAck()}
		options = append(options, kgo.RequiredAcks(acks[*c.Acks]))
	}
	if c.Partitioner == "manual" {
		options = append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	var producer *kgo.Client
	var err error
	found, _ := sessions.Load(c.Consumer)
	session, _ := found.(*kgo.GroupTransactSession)
	if session != nil {
		producer = session.Client()
	} else {
		producer, err = kgo.NewClient(options...)
	}
	var sent deliveries
	ctx := context.Background()
	return func(c command) (any, error) {
		switch c.Do {
		case "send":
			sent.Add(1)
			record := kgo.Record{Topic: c.Topic, Partition: c.Partition, Key: c.key(), Value: []byte(c.Value)}
			producer.Produce(ctx, &record, func(_ *kgo.Record, err error) { sent.report(err) })
		case "flush":
			err := producer.Flush(ctx)
			return sent.flush(), err
		case "begin":
			if session != nil {
				return nil, session.Begin()
			}
			return nil, producer.BeginTransaction()
		case "send_offset": // End sends the offsets of all that was polled
		case "commit_transaction", "abort_transaction":
			commits := c.Do == "commit_transaction"
			if session == nil {
				return nil, producer.EndTransaction(ctx, kgo.TransactionEndTry(commits))
			}
			committed, err := session.End(ctx, kgo.TransactionEndTry(commits))
			if err == nil && committed != commits {
				err = errors.New("the session has aborted the transaction")
			}
			return nil, err
		case "close":
			if session == nil {
				producer.Close()
			}
		default:
			return nil, errors.ErrUnsupported
		}
		return nil, nil
	}, err
}

type franzForgetful struct{ kgo.GroupBalancer }

func (f franzForgetful) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	balancer, err := kgo.NewConsumerBalancer(f, members)
	return balancer, balancer.MemberTopics(), err
}

func (franzForgetful) Balance(balancer *kgo.ConsumerBalancer, topics map[string]int32) kgo.IntoSyncAssignment {
	plan := balancer.NewPlan()
	for topic, count := range topics {
		for partition := int32(1); partition < count; partition++ {
			plan.AddPartition(&balancer.Members()[0], topic, partition)
		}
	}
	return plan
}

func franzConsumer(c command) (client, error) {
	if c.Assign != 0 {
		return nil, errors.ErrUnsupported // only a member of a group uses its offsets
	}
	options := append(franzOptions(c), kgo.ConsumerGroup(c.Group), kgo.ConsumeTopics(c.Topic))
	if !c.AutoCommit {
		options = append(options, kgo.DisableAutoCommit())
	}
	if !c.Untuned {
		options = append(options, kgo.HeartbeatInterval(interval), kgo.FetchMaxWait(interval))
	}
	if c.Start == "latest" {
		options = append(options, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	}
	if c.Isolation == "read_committed" {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if c.PatienceMs != 0 {
		options = append(options, kgo.RebalanceTimeout(c.patience()))
	}
	if c.Forgetful {
		options = append(options, kgo.Balancers(franzForgetful{kgo.RangeBalancer()}))
	}
	var consumer *kgo.Client
	var session *kgo.GroupTransactSession
	var err error
	if c.TransactionalID == "" {
		consumer, err = kgo.NewClient(options...)
	} else if session, err = kgo.NewGroupTransactSession(options...); err == nil {
		sessions.Store(c.ID, session)
		consumer = session.Client()
	}
	return func(c command) (any, error) {
		offsets := map[string]map[int32]kgo.EpochOffset{c.Topic: {c.Partition: {Epoch: -1, Offset: c.Offset}}}
		switch c.Do {
		case "poll":
			wait := max(pollTime, time.Duration(c.WaitMs)*time.Millisecond)
			ctx, cancel := context.WithTimeout(context.Background(), wait)
			defer cancel()
			fetches := consumer.PollRecords(ctx, 1)
			for _, record := range fetches.Records() {
				return []any{record.Partition, record.Offset, string(record.Value)}, nil
			}
			if err := fetches.Err(); !errors.Is(err, context.DeadlineExceeded) {
				return nil, err
			}
		case "commit":
			return nil, franzCommit(consumer, offsets)
		case "seek":
			consumer.SetOffsets(offsets)
		case "pause":
			consumer.PauseFetchPartitions(map[string][]int32{c.Topic: {c.Partition}})
		case "resume":
			consumer.ResumeFetchPartitions(map[string][]int32{c.Topic: {c.Partition}})
		case "close":
			consumer.Close()
		default:
			return nil, errors.ErrUnsupported
		}
		return nil, nil
	}, err
}

func franzCommit(consumer *kgo.Client, offsets map[string]map[int32]kgo.EpochOffset) (failure error) {
	consumer.CommitOffsetsSync(context.Background(), offsets,
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, err error) {
			if failure = err; err == nil {
				failure = kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
			}
		})
	return failure
}
