package kbroker

import "context"

// get carries out an operation, and returns one field of its result, or all of it if field is "".
func get[T any](ctx context.Context, b *Broker, operation string, arguments fields, field string) (T, error) {
	params := fields{"broker": b.started.Broker, "operation": operation, "arguments": encode(arguments)}
	result, err := b.host.request(ctx, "call", params)
	if err != nil {
		return *new(T), err
	}
	warnings, _ := result["warnings"].([]any)
	for _, warning := range warnings {
		b.log("kbroker: warning: %v", warning)
	}
	if field == "" {
		return decode[T](result)
	}
	return decode[T](result[field])
}

func run(ctx context.Context, b *Broker, operation string, arguments fields) error {
	_, err := get[struct{}](ctx, b, operation, arguments, "")
	return err
}

func addRule(ctx context.Context, b *Broker, operation string, arguments fields) (*Rule, error) {
	id, err := get[int](ctx, b, operation, arguments, "id")
	if err != nil {
		return nil, err
	}
	return &Rule{ID: id, broker: b}, nil
}
