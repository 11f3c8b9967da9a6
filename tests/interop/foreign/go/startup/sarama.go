package main

import "github.com/IBM/sarama"

func withSarama(brokers []string) {
	config := sarama.NewConfig()
	config.Version = sarama.MaxVersion
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	client, err := sarama.NewClient(brokers, config)
	must(err)
	admin, err := sarama.NewClusterAdminFromClient(client)
	must(err)
	must(admin.CreateTopic(name, &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1}, false))
	_, err = admin.ListTopics()
	must(err)
	described, err := admin.DescribeTopics([]string{name})
	must(err)
	if described[0].Err != sarama.ErrNoError {
		must(described[0].Err)
	}
	_, err = admin.DescribeConfig(sarama.ConfigResource{Type: sarama.TopicResource, Name: name})
	must(err)
	_, err = client.GetOffset(name, 0, sarama.OffsetOldest)
	must(err)

	producer, err := sarama.NewSyncProducer(brokers, config)
	must(err)
	for _, value := range values {
		_, _, err = producer.SendMessage(&sarama.ProducerMessage{Topic: name, Value: sarama.StringEncoder(value)})
		must(err)
	}

	group, err := sarama.NewConsumerGroup(brokers, name, config)
	must(err)
	for {
		must(group.Consume(ctx, []string{name}, marking{}))
	}
}

// marking marks each record for the next automatic commit.
type marking struct{}

func (marking) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (marking) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (marking) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		session.MarkMessage(message, "")
	}
	return nil
}
