package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
)

func init() {
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	libraries["franz-go"] = func(bootstrap, topic, codec string, values [][]byte) {
		client, err := kgo.NewClient(
			kgo.SeedBrokers(bootstrap), kgo.ProducerLinger(linger), kgo.ProducerBatchCompression(codecs[codec]),
		)
		must(err)
		defer client.Close()
		var records []*kgo.Record
		for _, value := range values {
			records = append(records, &kgo.Record{Topic: topic, Value: value})
		}
		must(client.ProduceSync(context.Background(), records...).FirstErr())
	}
}
