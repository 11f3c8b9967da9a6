// Command bench prints as JSON how many milliseconds the first broker of a run takes, and each
// further one.
//
//	go run ./internal/bench [FURTHER_BROKERS [MILLISECONDS_OF_EACH_TEST]]
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"strconv"
	"time"

	"kbroker.test/kbroker"
)

func main() {
	ctx := context.Background()
	var starts, closes []float64
	for count := 0; count <= argument(1, 20); count++ {
		began := time.Now()
		kafka, err := kbroker.New(ctx, kbroker.Topics("orders:3"))
		check(err)
		starts = append(starts, 1000*time.Since(began).Seconds())
		check(kafka.Produce(ctx, "orders", kbroker.Values("a")))
		time.Sleep(time.Duration(argument(2, 0)) * time.Millisecond)
		closing := time.Now()
		check(kafka.Close())
		closes = append(closes, 1000*time.Since(closing).Seconds())
	}
	figures := map[string]any{"first_ms": starts[0], "further_ms": starts[1:], "close_ms": closes}
	check(json.NewEncoder(os.Stdout).Encode(figures))
}

func argument(index, otherwise int) int {
	if len(os.Args) <= index {
		return otherwise
	}
	number, err := strconv.Atoi(os.Args[index])
	check(err)
	return number
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
