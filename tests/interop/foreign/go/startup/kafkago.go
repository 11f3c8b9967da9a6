package main

import (
	"log"
	"time"

	"github.com/segmentio/kafka-go"
)

func kafkaGo(brokers []string) {
	// Conn, because Client answers Metadata from a cache, which can lack a new topic.
	conn, err := kafka.Dial("tcp", brokers[0])
	must(err)
	must(conn.CreateTopics(kafka.TopicConfig{Topic: name, NumPartitions: 1, ReplicationFactor: 1}))
	_, err = conn.ReadPartitions(name)
	must(err)
	leader, err := kafka.DialLeader(ctx, "tcp", brokers[0], name, 0)
	must(err)
	_, _, err = leader.ReadOffsets()
	must(err)
	client := &kafka.Client{Addr: kafka.TCP(brokers...)}
	configs, err := client.DescribeConfigs(ctx, &kafka.DescribeConfigsRequest{
		Resources: []kafka.DescribeConfigRequestResource{{ResourceType: kafka.ResourceTypeTopic, ResourceName: name}},
	})
	must(err)
	must(configs.Resources[0].Error)

	writer := &kafka.Writer{Addr: client.Addr, Topic: name, RequiredAcks: kafka.RequireAll, BatchSize: 1}
	for _, value := range values {
		must(writer.WriteMessages(ctx, kafka.Message{Value: []byte(value)}))
	}

	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: brokers, GroupID: name, Topic: name,
		MaxWait: 500 * time.Millisecond, JoinGroupBackoff: 500 * time.Millisecond,
		// After a coordinator has moved it joins as a new member, and waits for the old one.
		SessionTimeout: 6 * time.Second, RebalanceTimeout: 6 * time.Second,
	})
	for {
		message, err := reader.FetchMessage(ctx)
		must(err)
		if err = reader.CommitMessages(ctx, message); err != nil {
			log.Println("The record will come again:", err)
		}
	}
}
