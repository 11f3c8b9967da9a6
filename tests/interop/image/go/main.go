// Starts an image with Testcontainers' Kafka module, and writes and reads a record.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	client "github.com/segmentio/kafka-go"
	"github.com/testcontainers/testcontainers-go/modules/kafka"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	container := must(kafka.Run(ctx, os.Args[1]))
	defer container.Terminate(ctx)
	brokers := must(container.Brokers(ctx))

	leader := must(client.DialLeader(ctx, "tcp", brokers[0], "orders", 0))
	defer leader.Close()
	must(leader.WriteMessages(client.Message{Value: []byte("hello")}))
	fmt.Println("read", string(must(leader.ReadMessage(1<<20)).Value))
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
