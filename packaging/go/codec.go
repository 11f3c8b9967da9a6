package kbroker

import (
	"encoding/base64"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"math"
	"reflect"
	"strings"
	"time"
)

// This file converts between Go values and the host's JSON, where a duration is seconds, bytes are
// a string or {"base64": "..."}, and a struct without tags is an array. Marshalers would need types
// of our own in place of time.Duration and []byte.

// fields is a JSON object.
type fields = map[string]any

// encode returns a copy of value that encoding/json writes as the host expects it.
func encode(value any) any {
	switch value := value.(type) {
	case time.Duration:
		return value.Seconds()
	case []byte:
		if value == nil {
			return nil
		}
		return fields{"base64": base64.StdEncoding.EncodeToString(value)}
	}
	source := reflect.ValueOf(value)
	switch source.Kind() {
	case reflect.Pointer:
		if source.IsNil() {
			return nil
		}
		return encode(source.Elem().Interface())
	case reflect.Slice:
		items := make([]any, source.Len())
		for i := range items {
			items[i] = encode(source.Index(i).Interface())
		}
		return items
	case reflect.Map:
		object := fields{}
		for each := source.MapRange(); each.Next(); {
			object[each.Key().String()] = encode(each.Value().Interface())
		}
		return object
	case reflect.Struct:
		return encodeStruct(source)
	}
	return value
}

func encodeStruct(source reflect.Value) any {
	object, array := fields{}, []any(nil)
	for i := 0; i < source.NumField(); i++ {
		field := source.Field(i)
		if name, isOptional := jsonName(source, i); name == "" {
			array = append(array, encode(field.Interface()))
		} else if isOptional && field.IsZero() {
			continue
		} else if field.Kind() == reflect.Interface {
			object[name] = content{field.Interface()}
		} else {
			object[name] = encode(field.Interface())
		}
	}
	if array != nil {
		return array
	}
	return object
}

// content is the key or value of a NewRecord: a string, bytes, nil, or anything else as its JSON.
type content struct{ value any }

// The base64 that encoding/json makes of bytes would be stored as it is in a field of Avro's type bytes.
var refusingBytes = jsonv2.WithMarshalers(jsonv2.MarshalFunc(func([]byte) ([]byte, error) {
	return nil, errors.New("give bytes inside a value as a string: Latin-1 for Avro, and base64 for Protobuf")
}))

func (c content) MarshalJSON() ([]byte, error) {
	var bytes []byte
	switch source := reflect.Indirect(reflect.ValueOf(c.value)); {
	case !source.IsValid():
	case source.Kind() == reflect.String:
		bytes = []byte(source.String())
	case source.Kind() == reflect.Slice && source.Type().Elem().Kind() == reflect.Uint8:
		bytes = source.Bytes()
	default:
		var err error
		if bytes, err = jsonv2.Marshal(c.value, json.DefaultOptionsV1(), refusingBytes); err != nil {
			return nil, err
		}
	}
	return json.Marshal(encode(bytes))
}

func jsonName(value reflect.Value, field int) (name string, isOptional bool) {
	name, _, isOptional = strings.Cut(value.Type().Field(field).Tag.Get("json"), ",")
	return name, isOptional
}

// decode converts a value that was parsed with UseNumber. It ignores unknown fields.
func decode[T any](source any) (result T, err error) {
	defer func() {
		// A failed assertion in assign means that the host has sent another shape.
		if problem := recover(); problem != nil {
			err = hostFailed("The host sent a result that is no %T: %v", result, problem)
		}
	}()
	assign(reflect.ValueOf(&result).Elem(), source)
	return result, nil
}

func assign(target reflect.Value, source any) {
	if source == nil {
		return
	}
	switch target.Interface().(type) {
	case time.Duration:
		// The clock can be advanced by more than the 292 years that a Duration holds.
		nanoseconds := math.Round(must(source.(json.Number).Float64()) * 1e9)
		target.SetInt(int64(min(nanoseconds, math.Nextafter(math.MaxInt64, 0))))
		return
	case []byte:
		if text, ok := source.(string); ok {
			target.SetBytes([]byte(text))
		} else {
			target.SetBytes(must(base64.StdEncoding.DecodeString(source.(fields)["base64"].(string))))
		}
		return
	}
	switch target.Kind() {
	case reflect.Int, reflect.Int64:
		target.SetInt(must(source.(json.Number).Int64()))
	case reflect.Float64:
		target.SetFloat(must(source.(json.Number).Float64()))
	case reflect.Pointer:
		target.Set(reflect.New(target.Type().Elem()))
		assign(target.Elem(), source)
	case reflect.Slice:
		items := source.([]any)
		target.Set(reflect.MakeSlice(target.Type(), len(items), len(items)))
		for i, item := range items {
			assign(target.Index(i), item)
		}
	case reflect.Map:
		target.Set(reflect.MakeMap(target.Type()))
		for key, item := range source.(fields) {
			value := reflect.New(target.Type().Elem()).Elem()
			assign(value, item)
			target.SetMapIndex(reflect.ValueOf(key), value)
		}
	case reflect.Struct:
		for i := 0; i < target.NumField(); i++ {
			if name, _ := jsonName(target, i); name == "" {
				assign(target.Field(i), source.([]any)[i])
			} else {
				assign(target.Field(i), source.(fields)[name])
			}
		}
	default:
		target.Set(reflect.ValueOf(source))
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err) // decode recovers
	}
	return value
}
