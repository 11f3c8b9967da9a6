package main

import "github.com/IBM/sarama"

func init() {
	libraries["sarama"] = func(bootstrap, topic, codec string, values [][]byte) {
		config := sarama.NewConfig()
		config.Producer.Return.Successes = true
		config.Producer.Flush.Frequency = linger
		must(config.Producer.Compression.UnmarshalText([]byte(codec)))
		producer, err := sarama.NewSyncProducer([]string{bootstrap}, config)
		must(err)
		var messages []*sarama.ProducerMessage
		for _, value := range values {
			messages = append(messages, &sarama.ProducerMessage{Topic: topic, Value: sarama.ByteEncoder(value)})
		}
		must(producer.SendMessages(messages))
		must(producer.Close())
	}
}
