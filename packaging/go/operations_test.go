package kbroker_test

// These tests run against the real program: that of KBROKER_PROGRAM, or of the PATH.

import (
	"context"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"math"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"kbroker.test/kbroker"
)

func TestRecordsKeepTheirBytesNilsAndZeros(t *testing.T) {
	t.Parallel()
	kafka := kbroker.Start(t, kbroker.Topics("orders:2"))
	binary, large := []byte{0xff, 0, 0xfe}, strings.Repeat("é", 200_000)
	partition, timestamp := 0, int64(1<<53+1)
	headers := []kbroker.Header{{Name: "trace", Value: binary}, {Name: "none"}}
	full := kbroker.NewRecord{Key: binary, Headers: headers, Partition: &partition, Timestamp: &timestamp}
	check(kafka.Produce(ctx, "orders", append(kbroker.Values(large, ""), full), kbroker.WithPartition(1)))

	equal(t, must(kafka.Records(ctx, "orders", kbroker.WithPartition(0))), []kbroker.StoredRecord{
		{Topic: "orders", Key: binary, Headers: headers, Timestamp: timestamp, TimestampType: "CreateTime"},
	})
	others := must(kafka.Records(ctx, "orders", kbroker.WithPartition(1)))
	equal(t, [][]byte{others[0].Value, others[1].Value, others[1].Key}, [][]byte{[]byte(large), {}, nil})
	equal(t, others[1].Offset, 1)
}

func TestProduceEntriesLeavesGapsAndWritesTransactions(t *testing.T) {
	t.Parallel()
	kafka := kbroker.Start(t, kbroker.Topics("orders:2"))
	check(kafka.ProduceEntries(ctx, "orders", []kbroker.NewEntry{
		kbroker.NewRecord{Value: []byte("a")},
		kbroker.NewGap{Gap: 3},
		kbroker.NewTransaction{Transaction: "abort", Records: kbroker.Values("never read")},
		kbroker.NewTransaction{Transaction: "commit", Records: kbroker.Values("b")},
	}, kbroker.WithPartition(1)))
	records := must(kafka.Records(ctx, "orders", kbroker.WithPartition(1)))
	equal(t, []int64{int64(len(records)), records[0].Offset, records[1].Offset}, []int64{2, 0, 6})
}

// Produce v3 of the record "a" to orders-0, without idempotence.
const produce = "000000700000000300000001000174ffffffff000075300000000100066f7264657273000000010000000000" +
	"0000450000000000000000000000390000000002965a94b10000000000000000018bcfe568000000018bcfe5" +
	"6800ffffffffffffffffffffffffffff000000010e00000001026100"

func TestWithCheckARecordThatIsStoredTwiceFailsTheCloseAlsoAfterAReport(t *testing.T) {
	t.Parallel()
	kafka := kbroker.Start(t, kbroker.Topics("orders:1"), kbroker.Check())
	must(kafka.Faults().Add(ctx, kbroker.WithAPI("Produce"), kbroker.WithDisconnect("after"), kbroker.WithCount(1)))
	for _, isAnswered := range []bool{false, true} {
		connection := must(net.Dial("tcp", kafka.Bootstrap()))
		must(connection.Write(must(hex.DecodeString(produce))))
		equal(t, errorOf(connection.Read(make([]byte, 1))) == nil, isAnswered)
		connection.Close()
	}
	contains(t, must(kafka.Report(ctx)), "stored-twice")
	fails(t, kafka.Close(), kbroker.ErrCheckFailed, "stored-twice")
}

func TestARuleCountsItsHitsUntilItIsRemoved(t *testing.T) {
	t.Parallel()
	kafka := kbroker.Start(t)
	rule := must(kafka.Faults().Add(ctx, kbroker.WithAPI("ApiVersions"), kbroker.WithError("INVALID_REQUEST"),
		kbroker.WithDelay(20*time.Millisecond), kbroker.WithProbability(1)))
	waited := make(chan error)
	go func() { waited <- rule.WaitHits(ctx, kbroker.WithHits(2)) }()
	equal(t, must(rule.Hits(ctx)), 0)
	state := must(kafka.Faults().Get(ctx, rule.ID))
	equal(t, []any{*state.Delay, state.Probability, state.Partition}, []any{20 * time.Millisecond, 1.0, (*int)(nil)})
	equal(t, []int{apiVersions(kafka.Bootstrap()), apiVersions(kafka.Bootstrap())}, []int{42, 42})
	check(<-waited)
	equal(t, must(rule.Hits(ctx)), 2)
	check(rule.Remove(ctx))
	equal(t, apiVersions(kafka.Bootstrap()), 0)
	equal(t, len(must(kafka.Requests(ctx, kbroker.WithFailed(false)))), 1)
}

func TestAHeldRequestGoesOnWhenItsRuleIsReleasedAndTheRuleStays(t *testing.T) {
	t.Parallel()
	kafka := kbroker.Start(t)
	rule := must(kafka.Faults().Add(ctx, kbroker.WithAPI("ApiVersions"), kbroker.WithHold(true)))
	held := make(chan int)
	go func() { held <- apiVersions(kafka.Bootstrap()) }()
	check(kafka.Wait().Hits(ctx, rule.ID))
	check(rule.Release(ctx))
	equal(t, <-held, 0)
	equal(t, must(kafka.Faults().Get(ctx, rule.ID)).Active, true)
}

func TestTheClockTakesAndReturnsDurations(t *testing.T) {
	t.Parallel()
	kafka := kbroker.Start(t)
	equal(t, must(kafka.Clock().Advance(ctx, 1500*time.Millisecond)), 1500*time.Millisecond)
	for range 3 {
		must(kafka.Clock().Advance(ctx, 99*365*24*time.Hour))
	}
	equal(t, must(kafka.Status(ctx)).Advanced > 290*365*24*time.Hour, true)
}

func TestEachFailureHasItsKind(t *testing.T) {
	t.Parallel()
	kafka := kbroker.Start(t)
	timedOut := kafka.Wait().Topic(ctx, "none", kbroker.WithTimeout(10*time.Millisecond))
	fails(t, timedOut, kbroker.ErrWaitTimeout, "none")
	fails(t, timedOut, kbroker.ErrControl)
	equal(t, errors.Is(timedOut, kbroker.ErrInvalidArgument), false)
	fails(t, errorOf(kafka.Records(ctx, "none")), kbroker.ErrControl, "none")
	misspelt := errorOf(kafka.Faults().Add(ctx, kbroker.WithAPI("Prodce"), kbroker.WithNoResponse(true)))
	fails(t, misspelt, kbroker.ErrInvalidArgument, "Did you mean Produce")
	fails(t, misspelt, kbroker.ErrControl)
	fails(t, errorOf(kafka.Faults().Add(ctx, kbroker.WithProbability(math.NaN()))), kbroker.ErrInvalidArgument, "NaN")
	fails(t, kafka.Produce(ctx, "a", kbroker.Values(make([]byte, 13<<20))), kbroker.ErrInvalidArgument, "16 MiB")
	fails(t, errorOf(kafka.Credentials("admin")), kbroker.ErrInvalidArgument, "kbroker.Secure()")
	fails(t, errorOf(kafka.ClientSettings("sarama", "admin")), kbroker.ErrInvalidArgument, "librdkafka")
	wrong := kbroker.Settings(map[string]string{"num.partitions": "x"})
	fails(t, errorOf(kbroker.New(ctx, wrong)), kbroker.ErrBrokerFailed, "num.partitions")
	equal(t, kafka.TLSConfig(), nil)
	equal(t, kafka.RegistryURL(), "")
}

func TestAnEndedContextEndsAWaitAndBeginsNoOperation(t *testing.T) {
	t.Parallel()
	kafka := kbroker.Start(t)
	short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	fails(t, kafka.Wait().Topic(short, "late"), context.DeadlineExceeded)
	for range 20 {
		fails(t, errorOf(kafka.Faults().FillDisk(short)), context.DeadlineExceeded)
	}
	check(kafka.CreateTopics(ctx, []string{"late"})) // the response to the wait arrives after all
	equal(t, len(must(kafka.Faults().List(ctx))), 0)
}

func TestRepeatedOptionsAddUpAndASeedIsRelativeToTheTest(t *testing.T) {
	kbroker.Start(t) // starts the host in the present directory
	defer os.Chdir(must(os.Getwd()))
	check(os.Chdir(t.TempDir()))
	check(os.WriteFile("seed.jsonl", []byte(`{"topic": "prices", "value": "2.50"}`), 0o644))
	kafka := kbroker.Start(t, kbroker.Seed("seed.jsonl"), kbroker.Topics("a"), kbroker.Topics("b"), kbroker.Registry(),
		kbroker.Release("3.9"), kbroker.Settings(map[string]string{"log.retention.ms": "1", "message.max.bytes": "9000"}),
		kbroker.Settings(map[string]string{"log.retention.ms": "77000"}))
	equal(t, string(must(kafka.Records(ctx, "prices"))[0].Value), "2.50")
	for _, topic := range []string{"a", "b"} {
		configs := must(kafka.Configs().Get(ctx, kbroker.WithTopic(topic)))
		equal(t, []string{configs["retention.ms"], configs["max.message.bytes"]}, []string{"77000", "9000"})
	}
	contains(t, kafka.RegistryURL(), "http://")
}

func TestASecureBrokerGivesACertificateAndTheLoginOfEachUser(t *testing.T) {
	t.Parallel()
	kafka := kbroker.Start(t, kbroker.Secure())
	check(must(tls.Dial("tcp", kafka.Bootstrap(), kafka.TLSConfig())).Close())
	equal(t, kafka.TLSConfig().InsecureSkipVerify, false)
	clear(must(kafka.ClientSettings("librdkafka", "alice"))) // only the caller's copy
	password := must(kafka.ClientSettings("librdkafka", "alice"))["sasl.password"]
	want := kbroker.Credentials{Mechanism: "SCRAM-SHA-256", User: "alice", Password: password}
	equal(t, must(kafka.Credentials("alice")), want)
	fails(t, errorOf(kafka.Credentials("carol")), kbroker.ErrInvalidArgument, "admin, alice, bob")
}

func TestTheHandleOfANodeActsOnThatNodeAlone(t *testing.T) {
	t.Parallel()
	kafka := kbroker.Start(t, kbroker.Nodes(3), kbroker.NodeIDs(0, 1, 2), kbroker.Host("localhost"))
	node := kafka.Nodes()[1]
	equal(t, node.ID, 1)
	contains(t, node.Bootstrap, "localhost:")
	equal(t, node.Bootstrap, kafka.Addresses()[1])
	check(node.Kill(ctx))
	nodes := must(kafka.Status(ctx)).Nodes
	equal(t, []string{nodes[0].State, nodes[1].State, nodes[2].State}, []string{"running", "stopped", "running"})
}

func TestATestThatPanicsKeepsItsData(t *testing.T) {
	if os.Getenv("PANIC") != "" {
		kbroker.Start(t, kbroker.Topics("orders"))
		panic("a bug")
	}
	command := exec.Command(os.Args[0], "-test.run="+t.Name())
	command.Env = append(os.Environ(), "PANIC=1", "KBROKER_TEST_KEEP_DIR="+t.TempDir())
	output, _ := command.CombinedOutput()
	contains(t, string(output), "panic: a bug", "orders: 0 records", "-"+t.Name()+"-")
}

func TestTheReportOfASharedBrokerBeginsWithItsTest(t *testing.T) {
	t.Parallel()
	kafka := kbroker.Start(t, kbroker.Topics("orders"))
	check(kafka.Produce(ctx, "orders", kbroker.Values("a", "b")))
	time.Sleep(2 * time.Millisecond) // the start is sent in whole milliseconds
	output := record(t, func(r *recorder) {
		kafka.ReportOnFailure(r)
		check(kafka.Produce(ctx, "orders", kbroker.Values("c")))
		r.failed = true
	}).output.String()
	contains(t, output, "orders: 1 record in this test, and 2 from before it")
}

func TestOnlyAFailedTestLogsTheReportAndEachClosesItsBroker(t *testing.T) {
	t.Setenv("KBROKER_TEST_KEEP_DIR", t.TempDir())
	for _, failed := range []bool{false, true} {
		var kafka *kbroker.Broker
		output := record(t, func(r *recorder) {
			kafka = kbroker.Start(r, kbroker.Topics("orders"))
			check(kafka.CreateTopics(ctx, []string{"orders:2"}))
			must(kafka.Faults().Add(ctx, kbroker.WithAPI("ApiVersions"), kbroker.WithError("INVALID_REQUEST")))
			apiVersions(kafka.Bootstrap())
			r.failed = failed
		}).output.String()
		contains(t, output, "warning", "orders")
		equal(t, strings.Contains(output, "INVALID_REQUEST (fault rule 1)"), failed)
		equal(t, strings.Contains(output, "orders: 0 records\n"), failed)
		equal(t, strings.Contains(output, "KBROKER_TEST_CHECK=true.\nThe data is kept."), failed)
		fails(t, kafka.Reset(ctx), kbroker.ErrInvalidArgument, "not running")
	}
}
