// Uses the schema registry at the given URL with franz-go's sr, and prints what it saw as JSON.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/sr"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	ctx := context.Background()
	client := must(sr.NewClient(sr.URLs(os.Args[1])))
	proto := `syntax = "proto3"; message M { %s a = 1; }`
	seen := map[string]any{}
	for kind, texts := range map[sr.SchemaType][2]string{
		sr.TypeAvro:     {`"int"`, `"string"`},
		sr.TypeJSON:     {`{"type": "integer"}`, `{"type": "string"}`},
		sr.TypeProtobuf: {fmt.Sprintf(proto, "int32"), fmt.Sprintf(proto, "string")},
	} {
		subject := "go/" + kind.String()
		first, second := sr.Schema{Schema: texts[0], Type: kind}, sr.Schema{Schema: texts[1], Type: kind}
		created := must(client.CreateSchema(ctx, subject, first))
		fetched := must(client.SchemaByID(ctx, created.ID))
		found := must(client.LookupSchema(ctx, subject, fetched))
		verdict := must(client.CheckCompatibility(ctx, subject, -1, second))
		var refusal *sr.ResponseError
		if _, err := client.CreateSchema(ctx, subject, second); !errors.As(err, &refusal) {
			panic(fmt.Sprint("not refused: ", err))
		}
		set := client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatNone}, subject)[0]
		must(client.CreateSchema(ctx, subject, second))
		must(client.DeleteSubject(ctx, subject, sr.SoftDelete))
		seen[fetched.Type.String()] = map[string]any{
			"version":    found.Version,
			"compatible": verdict.Is,
			"refusal":    refusal.ErrorCode,
			"level":      must(set.Level, set.Err),
			"deleted":    must(client.DeleteSubject(ctx, subject, sr.HardDelete)),
		}
	}
	fmt.Println(string(must(json.Marshal(seen))))
}
