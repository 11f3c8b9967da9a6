// The calls of tests/interop/chaos/start_up.py with each Go client. Arguments: the client, and the
// bootstrap address.
package main

import (
	"context"
	"log"
	"os"
	"strings"
)

const name = "new"

var (
	ctx    = context.Background()
	values = []string{"a", "b", "c"}
)

func main() {
	log.SetFlags(log.Lshortfile)
	clients := map[string]func([]string){"franz-go": franzGo, "sarama": withSarama, "kafka-go": kafkaGo}
	clients[os.Args[1]](strings.Split(os.Args[2], ","))
}

func must(err error) {
	if err != nil {
		log.Output(2, err.Error())
		os.Exit(1)
	}
}
