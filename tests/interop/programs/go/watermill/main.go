// Turns orders into invoices in a router, which acknowledges an order once its invoice is published.
// It follows _examples/basic/1-your-first-app in Watermill's repository, with the initial offset and
// the partitioning of https://watermill.io/pubsubs/kafka/.
package main

import (
	"context"
	"log"
	"os"
	"strings"

	"github.com/IBM/sarama"
	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/ThreeDotsLabs/watermill/message/router/plugin"
)

func main() {
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	logger := watermill.NewStdLogger(false, false)
	marshaler := kafka.NewWithPartitioningMarshaler(func(_ string, invoice *message.Message) (string, error) {
		return invoice.Metadata.Get("customer"), nil
	})
	config := kafka.DefaultSaramaSubscriberConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	subscriber := must(kafka.NewSubscriber(kafka.SubscriberConfig{
		Brokers:               brokers,
		Unmarshaler:           marshaler,
		OverwriteSaramaConfig: config,
		ConsumerGroup:         "billing",
	}, logger))
	publisher := must(kafka.NewPublisher(kafka.PublisherConfig{Brokers: brokers, Marshaler: marshaler}, logger))

	router := must(message.NewRouter(message.RouterConfig{}, logger))
	router.AddPlugin(plugin.SignalsHandler)
	router.AddMiddleware(middleware.Recoverer)
	router.AddHandler("billing", "orders", subscriber, "invoices", publisher, bill)
	if err := router.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func bill(order *message.Message) ([]*message.Message, error) {
	invoice := message.NewMessage(watermill.NewUUID(), append([]byte("invoice for "), order.Payload...))
	customer, _ := kafka.MessageKeyFromCtx(order.Context())
	invoice.Metadata.Set("customer", string(customer))
	return []*message.Message{invoice}, nil
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
