// Run with: go mod tidy && go test
// The program kbroker must be on the PATH, or in KBROKER_PROGRAM.
package orders

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"kbroker.test/kbroker"
)

func TestALostAcknowledgementDoesNotDuplicateTheOrder(t *testing.T) {
	t.Parallel()
	kafka := kbroker.Start(t, kbroker.Topics("orders:3"))
	rule, err := kafka.Faults().Add(t.Context(),
		kbroker.WithAPI("Produce"), kbroker.WithDisconnect("after"), kbroker.WithCount(1))
	check(t, err)

	order(t, connect(t, kafka))

	hits, err := rule.Hits(t.Context())
	check(t, err)
	if stored := countOrders(t, kafka); hits != 1 || stored != 1 {
		t.Errorf("%d lost responses and %d orders, want 1 and 1", hits, stored)
	}
}

func TestOrdersExpireAfterAWeek(t *testing.T) {
	t.Parallel()
	kafka := kbroker.Start(t, kbroker.Topics("orders"))
	order(t, connect(t, kafka))

	_, err := kafka.Clock().Advance(t.Context(), 8*24*time.Hour)
	check(t, err)

	if stored := countOrders(t, kafka); stored != 0 {
		t.Errorf("%d orders are left", stored)
	}
}

func TestBillingCatchesUpAfterTheLeaderHasCrashed(t *testing.T) {
	t.Parallel()
	kafka := kbroker.Start(t, kbroker.Nodes(3), kbroker.Topics("orders"),
		kbroker.Settings(map[string]string{"offsets.topic.num.partitions": "1"}))
	check(t, kafka.Produce(t.Context(), "orders", kbroker.Values("a", "b")))
	leader, err := kafka.Wait().Leader(t.Context(), "orders")
	check(t, err)
	check(t, kafka.Nodes()[leader-1].Kill(t.Context()))

	billing := connect(t, kafka, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.GreedyAutoCommit(), kgo.AutoCommitInterval(100*time.Millisecond))
	check(t, billing.PollFetches(t.Context()).Err())

	check(t, kafka.Wait().Group(t.Context(), "billing", kbroker.WithLag(0)))
}

func TestAUserWithAnACLMayOrder(t *testing.T) {
	t.Parallel()
	kafka := kbroker.Start(t, kbroker.Secure(), kbroker.Topics("orders"))
	check(t, kafka.ACLs().Add(t.Context(), "alice", []string{"write"}, kbroker.WithTopic("orders")))
	alice, err := kafka.Credentials("alice")
	check(t, err)

	order(t, connect(t, kafka, kgo.DialTLSConfig(kafka.TLSConfig()),
		kgo.SASL(scram.Auth{User: alice.User, Pass: alice.Password}.AsSha256Mechanism())))
}

func connect(t *testing.T, kafka *kbroker.Broker, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	options = append(options, kgo.SeedBrokers(kafka.Addresses()...), kgo.MetadataMinAge(100*time.Millisecond))
	client, err := kgo.NewClient(options...)
	check(t, err)
	t.Cleanup(client.Close)
	return client
}

func order(t *testing.T, client *kgo.Client) {
	t.Helper()
	check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("tea")}).FirstErr())
}

func countOrders(t *testing.T, kafka *kbroker.Broker) int {
	t.Helper()
	records, err := kafka.Records(t.Context(), "orders")
	check(t, err)
	return len(records)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
