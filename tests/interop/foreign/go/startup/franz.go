package main

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func franzGo(brokers []string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
	must(err)
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 1}}
	created, err := create.RequestWith(ctx, client)
	must(err)
	must(kerr.ErrorForCode(created.Topics[0].ErrorCode))

	describe := kmsg.NewPtrMetadataRequest()
	describe.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr(name)}}
	described, err := describe.RequestWith(ctx, client)
	must(err)
	must(kerr.ErrorForCode(described.Topics[0].ErrorCode))

	configs := kmsg.NewPtrDescribeConfigsRequest()
	configs.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name},
	}
	configured, err := configs.RequestWith(ctx, client)
	must(err)
	must(kerr.ErrorForCode(configured.Resources[0].ErrorCode))

	offsets := kmsg.NewPtrListOffsetsRequest()
	earliest := kmsg.NewListOffsetsRequestTopicPartition()
	earliest.Timestamp = -2
	offsets.Topics = []kmsg.ListOffsetsRequestTopic{
		{Topic: name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{earliest}},
	}
	listed, err := offsets.RequestWith(ctx, client)
	must(err)
	must(kerr.ErrorForCode(listed.Topics[0].Partitions[0].ErrorCode))

	for _, value := range values {
		must(client.ProduceSync(ctx, &kgo.Record{Topic: name, Value: []byte(value)}).FirstErr())
	}

	consumer, err := kgo.NewClient(
		kgo.SeedBrokers(brokers...), kgo.ConsumerGroup(name), kgo.ConsumeTopics(name),
		kgo.DisableAutoCommit(), kgo.FetchMaxWait(500*time.Millisecond),
	)
	must(err)
	for {
		// An evicted member can keep its position, so a failed commit is repeated without new records.
		poll, cancel := context.WithTimeout(ctx, time.Second)
		for _, failed := range consumer.PollFetches(poll).Errors() {
			if !errors.Is(failed.Err, context.DeadlineExceeded) {
				mustUnlessEvicted(failed.Err)
			}
		}
		cancel()
		mustUnlessEvicted(consumer.CommitUncommittedOffsets(ctx))
	}
}

func mustUnlessEvicted(err error) {
	for _, lost := range []error{kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress} {
		if errors.Is(err, lost) {
			return
		}
	}
	must(err)
}
