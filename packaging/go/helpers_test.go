package kbroker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"kbroker.test/kbroker"
)

var ctx = context.Background()

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func errorOf[T any](_ T, err error) error { return err }

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+.200v, want %+.200v", fmt.Sprint(got), fmt.Sprint(want))
	}
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q lacks %q", text, part)
		}
	}
}

func fails(t *testing.T, err, kind error, parts ...string) {
	t.Helper()
	if !errors.Is(err, kind) {
		t.Fatalf("got the error %v, want %v", err, kind)
	}
	contains(t, err.Error(), parts...)
}

// apiVersions sends ApiVersions v0, and returns the error code of the response.
func apiVersions(address string) int {
	connection := must(net.Dial("tcp", address))
	defer connection.Close()
	check(connection.SetDeadline(time.Now().Add(time.Minute)))
	must(connection.Write([]byte{0, 0, 0, 11, 0, 18, 0, 0, 0, 0, 0, 1, 0, 1, 't'}))
	response := make([]byte, 10)
	must(io.ReadFull(connection, response))
	return int(response[9])
}

// recorder is a test whose output and result can be examined.
type recorder struct {
	testing.TB
	output   strings.Builder
	failed   bool
	cleanups []func()
}

func (r *recorder) Cleanup(f func())                  { r.cleanups = append(r.cleanups, f) }
func (r *recorder) Failed() bool                      { return r.failed }
func (r *recorder) Log(values ...any)                 { fmt.Fprintln(&r.output, values...) }
func (r *recorder) Logf(format string, values ...any) { r.Log(fmt.Sprintf(format, values...)) }
func (r *recorder) Error(values ...any)               { r.failed = true; r.Log(values...) }
func (r *recorder) Fatal(values ...any)               { r.Error(values...); panic(r) }

// record runs a test function and its cleanups.
func record(t *testing.T, body func(*recorder)) (r *recorder) {
	r = &recorder{TB: t}
	defer func() {
		if problem := recover(); problem != nil && problem != r {
			panic(problem)
		}
		for _, v := range slices.Backward(r.cleanups) {
			v()
		}
	}()
	body(r)
	return r
}

const (
	greet   = `echo '{"protocol": 1, "version": "` + kbroker.Version + `"}'`
	started = `"result": {"broker": 7, "bootstrap": "fake:1", "nodes": [{"id": 2}], "new": 1}`
	done    = `"result": {"text": ""}`
)

// script writes a program that runs these shell commands, and returns its path. A test that uses
// it cannot be parallel: a fork while the file is open for writing would make it "busy".
func script(t *testing.T, commands ...string) string {
	program := filepath.Join(t.TempDir(), "kbroker")
	check(os.WriteFile(program, []byte("#!/bin/sh\n"+strings.Join(commands, "\n")+"\n"), 0o755))
	return program
}

// responses returns the commands that respond to one request after another, and log those.
func responses(bodies ...string) (commands string) {
	for i, body := range bodies {
		commands += fmt.Sprintf(`read -r line || exit; echo "$line" >> "$0.log"; echo '{"id": %d, %s}'`+"\n", i+1, body)
	}
	return commands
}
