// Package kbroker gives each test a fresh Kafka broker or cluster, with faults, waits and a clock.
//
//	kafka := kbroker.Start(t, kbroker.Topics("orders:3"))
//	client, err := kgo.NewClient(kgo.SeedBrokers(kafka.Addresses()...))
//
// The brokers are processes of the program kbroker. They end, and their data is deleted, at the
// latest when the test binary ends. All methods are safe for concurrent use. If a context ends, the
// method returns its error at once, but the operation may still be carried out.
package kbroker

import (
	"context"
	"crypto/x509"
	"errors"
	"log"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// patience bounds the requests for which the caller gives no context.
const patience = 2 * time.Minute

// Broker is a running broker or cluster.
type Broker struct {
	host    *host
	started started
	roots   *x509.CertPool
	test    atomic.Pointer[testing.TB] // takes the warnings while it runs
	closing sync.Once
	closed  atomic.Bool
}

type started struct {
	Broker    int    `json:"broker"`
	Bootstrap string `json:"bootstrap"`
	Nodes     []struct {
		ID        int    `json:"id"`
		Bootstrap string `json:"bootstrap"`
	} `json:"nodes"`
	RegistryURL string `json:"registry_url"`
	Login       *struct {
		CAFile    string            `json:"ca_file"`
		Mechanism string            `json:"mechanism"`
		Passwords map[string]string `json:"passwords"`
	} `json:"login"`
	ClientSettings map[string]map[string]map[string]string `json:"client_settings"`
	Inputs         inputs                                  `json:"inputs"`
}

// Start starts a broker that is closed when the test and its subtests end. The test fails if the
// broker cannot start, or has failed by then. A failed test logs the broker's [Broker.Report].
func Start(t testing.TB, options ...Option) *Broker {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	b, err := newForTest(ctx, t.Name(), options)
	if err != nil {
		t.Fatal(err)
	}
	b.test.Store(&t)
	t.Cleanup(func() {
		t.Helper()
		if err := b.Close(); err != nil {
			t.Error(err)
		}
		b.test.Store(nil)
	})
	b.ReportOnFailure(t)
	return b
}

// New starts a broker that the caller closes, for example in TestMain. The broker gets the
// environment and the working directory that the process has now.
func New(ctx context.Context, options ...Option) (*Broker, error) {
	return newForTest(ctx, "", options)
}

func newForTest(ctx context.Context, test string, options []Option) (*Broker, error) {
	b, err := start(ctx, test, with(fields{}, options))
	if err != nil {
		// A test may expect the error, whose inputs are not known.
		if failure := preventCaching(); failure != nil {
			err = errors.Join(err, failure)
		}
		return nil, err
	}
	if err := b.started.Inputs.showToCache(); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

func start(ctx context.Context, test string, params fields) (*Broker, error) {
	program, _ := params["program"].(string)
	delete(params, "program")
	variables := environment()
	variables["KBROKER_TEST_NAME"] = test
	params["environment"] = variables
	if directory, err := os.Getwd(); err == nil { // else a test has removed it
		params["directory"] = directory
	}
	h, isNew, err := hostFor(program)
	if err != nil {
		return nil, err
	}
	result, err := requestStart(ctx, h, params)
	if !isNew && errors.Is(err, ErrHostFailed) { // only a request shows that an idle host has ended
		if h, _, err = hostFor(program); err == nil {
			result, err = requestStart(ctx, h, params)
		}
	}
	if err != nil {
		return nil, err
	}
	return newBroker(h, result)
}

func environment() map[string]string {
	variables := map[string]string{}
	for _, entry := range os.Environ() {
		if name, value, ok := strings.Cut(entry, "="); ok && name != "" {
			variables[name] = value
		}
	}
	return variables
}

func requestStart(ctx context.Context, h *host, params fields) (fields, error) {
	defer h.attend()()
	arrival, err := h.send(ctx, "start", params)
	if err != nil {
		return nil, err
	}
	result, err := h.receive(ctx, arrival)
	if err != nil && err == ctx.Err() {
		go closeAbandoned(h, arrival)
	}
	return result, err
}

func newBroker(h *host, result fields) (*Broker, error) {
	described, err := decode[started](result)
	if err != nil {
		return nil, err
	}
	b := &Broker{host: h, started: described}
	if described.Login != nil {
		if b.roots, err = readRoots(described.Login.CAFile); err != nil {
			return nil, errors.Join(err, b.Close())
		}
	}
	return b, nil
}

// closeAbandoned stops a broker whose start nobody waits for any more, nor for its errors.
func closeAbandoned(h *host, arrival <-chan response) {
	defer h.attend()()
	if result, err := h.receive(context.Background(), arrival); err == nil {
		h.request(context.Background(), "stop", fields{"broker": result["broker"]})
	}
}

// Close ends the broker and deletes its data. It returns an error if the broker has failed,
// or if the checker has found errors. Later calls do nothing.
func (b *Broker) Close() (err error) {
	b.closing.Do(func() {
		b.closed.Store(true)
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		var result fields
		result, err = b.host.request(ctx, "stop", fields{"broker": b.started.Broker})
		if text, _ := result["text"].(string); result["has_failures"] == true {
			log.Print(text) // the log of a test that passes is shown only with -v
		} else if text != "" {
			b.log("%s", text)
		}
	})
	return err
}

// Report describes the last errors, the topics, the groups and the log.
// It is "" if there is nothing but topics.
func (b *Broker) Report(ctx context.Context) (string, error) {
	return b.report(ctx, fields{"broker": b.started.Broker})
}

func (b *Broker) report(ctx context.Context, params fields) (string, error) {
	result, err := b.host.request(ctx, "report", params)
	text, _ := result["text"].(string)
	return text, err
}

// ReportOnFailure logs the [Broker.Report] at the end of a test, if the test has failed.
// With KBROKER_TEST_KEEP_DIR, it also keeps the data.
// [Start] does that itself. Call it at the start of each test that shares a broker:
// the report puts first what has happened since.
func (b *Broker) ReportOnFailure(t testing.TB) {
	t.Helper()
	began := time.Now().UnixMilli()
	t.Cleanup(func() {
		t.Helper()
		if !(t.Failed() || isPanicking()) || b.closed.Load() {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		params := fields{"broker": b.started.Broker, "failed_test": t.Name(), "began_ms": began}
		if text, err := b.report(ctx, params); err != nil {
			t.Logf("There is no report of the broker. %v", err)
		} else if text != "" {
			t.Log(text)
		}
	})
}

// isPanicking tells a cleanup that its test has panicked. The package testing marks the test as
// failed only after the cleanups, and recover works only in a deferred function itself.
func isPanicking() bool {
	callers := make([]uintptr, 64)
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers)])
	for {
		frame, more := frames.Next()
		if frame.Function == "runtime.gopanic" {
			return true
		}
		if !more {
			return false
		}
	}
}

func (b *Broker) log(format string, values ...any) {
	if t := b.test.Load(); t != nil {
		(*t).Logf(format, values...)
	} else {
		log.Printf(format, values...)
	}
}
