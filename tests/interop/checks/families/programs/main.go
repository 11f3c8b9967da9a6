// franz-go, sarama or kafka-go, driven by the commands that ../libraries.py describes.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"os"
	"sync"
	"time"
)

const (
	pollTime = 50 * time.Millisecond
	interval = 100 * time.Millisecond // of heartbeats and fetches
)

type command struct {
	Do, Bootstrap, Topic, Group, Start, Isolation, Partitioner, Value string

	ID, Consumer    int
	Partition       int32
	Offset          int64
	Key             *string
	Acks            *int
	Idempotent      *bool
	Retries         *int
	Forgetful       bool
	ClientID        string `json:"client_id"`
	TransactionalID string `json:"transactional_id"`
	PatienceMs      int    `json:"patience_ms"`
	Untuned         bool
	Assign          int
	AutoCommit      bool `json:"auto_commit"`
	WaitMs          int  `json:"wait_ms"`
}

func (c command) key() []byte {
	if c.Key == nil {
		return nil
	}
	return []byte(*c.Key)
}

func (c command) patience() time.Duration { return time.Duration(c.PatienceMs) * time.Millisecond }

// A client carries out the commands for one producer or consumer.
type client func(command) (any, error)

// deliveries collects the results of asynchronous sends.
type deliveries struct {
	sync.WaitGroup
	lock   sync.Mutex
	failed []string
}

func (d *deliveries) report(err error) {
	d.lock.Lock()
	defer d.lock.Unlock()
	if err != nil {
		d.failed = append(d.failed, err.Error())
	}
	d.Done()
}

func (d *deliveries) flush() []string {
	d.Wait()
	failed := append([]string{}, d.failed...)
	d.failed = nil
	return failed
}

var (
	openers = map[string]func(command) (client, error){
		"franz-go producer": franzProducer, "franz-go consumer": franzConsumer,
		"sarama producer": saramaProducer, "sarama consumer": saramaConsumer,
		"kafka-go producer": kafkaGoProducer, "kafka-go consumer": kafkaGoConsumer,
	}
	clients sync.Map // by id
)

func run(c command) (any, error) {
	if open, opens := openers[os.Args[1]+" "+c.Do]; opens {
		opened, err := open(c)
		clients.Store(c.ID, opened)
		return nil, err
	}
	found, _ := clients.Load(c.ID)
	return found.(client)(c)
}

func respond(c command) {
	response := map[string]any{"id": c.ID}
	if result, err := run(c); errors.Is(err, errors.ErrUnsupported) {
		response["unsupported"] = true
	} else if err != nil {
		response["error"] = err.Error()
	} else {
		response["result"] = result
	}
	if err := json.NewEncoder(os.Stdout).Encode(response); err != nil {
		panic(err)
	}
}

func main() {
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		var c command
		if err := json.Unmarshal(input.Bytes(), &c); err != nil {
			panic(err)
		}
		go respond(c)
	}
}
