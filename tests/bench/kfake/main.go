// Runs franz-go's kfake as one in-memory broker on 127.0.0.1: kfake -port PORT
package main

import (
	"flag"
	"log"

	"github.com/twmb/franz-go/pkg/kfake"
)

func main() {
	port := flag.Int("port", 9092, "the port to listen on")
	flag.Parse()
	// Topics are created as with Apache Kafka's defaults.
	_, err := kfake.NewCluster(
		kfake.Ports(*port), kfake.AllowAutoTopicCreation(), kfake.DefaultNumPartitions(1))
	if err != nil {
		log.Fatal(err)
	}
	select {}
}
