// Prints the offsets of a partition's first records.
// Arguments: CLIENT BOOTSTRAP TOPIC COUNT FETCH_BYTES.
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

func must[T any](value T, err error) T {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	return value
}

// open returns a function that waits for the next record's offset.
func open(client string, brokers []string, topic string, size int) func() int64 {
	ctx := context.Background()
	switch client {
	case "kafka-go":
		reader := kafka.NewReader(kafka.ReaderConfig{
			Brokers: brokers, Topic: topic, MinBytes: 1, MaxBytes: size, MaxWait: time.Second,
		})
		return func() int64 { return must(reader.ReadMessage(ctx)).Offset }
	case "franz-go":
		reader := must(kgo.NewClient(
			kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(topic), kgo.FetchMaxPartitionBytes(int32(size)),
		))
		return func() int64 {
			for {
				fetches := reader.PollRecords(ctx, 1)
				if records := must(fetches.Records(), fetches.Err()); len(records) > 0 {
					return records[0].Offset
				}
			}
		}
	}
	config := sarama.NewConfig()
	config.Consumer.Fetch.Default = int32(size)
	if version, found := strings.CutPrefix(client, "sarama-"); found {
		config.Version = must(sarama.ParseKafkaVersion(version))
	}
	reader := must(must(sarama.NewConsumer(brokers, config)).ConsumePartition(topic, 0, sarama.OffsetOldest))
	return func() int64 { return (<-reader.Messages()).Offset }
}

func main() {
	next := open(os.Args[1], []string{os.Args[2]}, os.Args[3], must(strconv.Atoi(os.Args[5])))
	for range must(strconv.Atoi(os.Args[4])) {
		fmt.Println(next())
	}
}
