package kbroker_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"kbroker.test/kbroker"
)

func TestJSONIsWrittenAndReadWithASchema(t *testing.T) {
	t.Parallel()
	seed := filepath.Join(t.TempDir(), "seed.jsonl")
	check(os.WriteFile(seed, []byte(`{"subject": "ids", "type": "AVRO", "schema": {"type": "map", "values": "long"}}`), 0o644))
	kafka := kbroker.Start(t, kbroker.Seed(seed), kbroker.Registry())
	value := `{"id":9007199254740993}`
	check(kafka.Produce(ctx, "orders", kbroker.Values(value), kbroker.WithValueSubject("ids")))
	wrong := []kbroker.NewRecord{{Value: []byte(`{"id":"x"}`), ValueSubject: "ids"}}
	fails(t, kafka.Produce(ctx, "orders", wrong), kbroker.ErrInvalidArgument, "the field id must be a whole number")

	records := must(kafka.Records(ctx, "orders", kbroker.WithDecode(true)))
	equal(t, len(records), 1)
	equal(t, string(must(json.Marshal(records[0].DecodedValue))), value)
	equal(t, records[0].DecodedKey == nil, true)
}

func TestObjectsAndTextGetTheSchemaOfTheirTopic(t *testing.T) {
	t.Parallel()
	type order struct {
		ID int64 `json:"id"`
	}
	seed := filepath.Join(t.TempDir(), "seed.jsonl")
	check(os.WriteFile(seed, []byte(`{"subject": "t-value", "type": "AVRO", "schema": {"type": "map", "values": "long"}}`), 0o644))
	kafka := kbroker.Start(t, kbroker.Seed(seed), kbroker.Registry())
	check(kafka.Produce(ctx, "t", kbroker.Values[any](order{7}, &order{7}, map[string]int{"id": 7}, `{"id": 7}`)))
	records := must(kafka.Records(ctx, "t", kbroker.WithDecode(true)))
	equal(t, len(records), 4)
	for _, each := range records {
		equal(t, string(must(json.Marshal(each.DecodedValue))), `{"id":7}`)
	}
	fails(t, kafka.Produce(ctx, "t", kbroker.Values("bad")), kbroker.ErrInvalidArgument, `"raw": true`)
	check(kafka.Produce(ctx, "t", kbroker.Values("bad"), kbroker.WithRaw(true)))
	equal(t, string(must(kafka.Records(ctx, "t"))[4].Value), "bad")

	check(kafka.Produce(ctx, "plain", []kbroker.NewRecord{
		{Key: "\xff", Value: order{1}},
		{Key: json.RawMessage("{ }"), Value: (*order)(nil)},
		{Key: []byte(nil), Value: ""},
	}))
	var found [][]byte
	for _, each := range must(kafka.Records(ctx, "plain")) {
		found = append(found, each.Key, each.Value)
	}
	equal(t, found, [][]byte{{0xff}, []byte(`{"id":1}`), []byte("{ }"), nil, nil, {}})
	fails(t, kafka.Produce(ctx, "plain", kbroker.Values(make(chan int))), kbroker.ErrInvalidArgument, "unsupported type")
	fails(t, kafka.Produce(ctx, "plain", kbroker.Values(struct{ Blob []byte }{[]byte{1}})), kbroker.ErrInvalidArgument, "Latin-1")
	check(kafka.Produce(ctx, "raw", kbroker.Values(map[string]json.RawMessage{"a": []byte("1")})))
	equal(t, string(must(kafka.Records(ctx, "raw"))[0].Value), `{"a":1}`)
}
