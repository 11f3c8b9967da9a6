// Run with: go mod tidy && kbroker run --control 127.0.0.1:0 --topic orders -- go test
package orders

import (
	"encoding/json"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func control(t *testing.T, operation, fields string) (result map[string]any) {
	t.Helper()
	url := os.Getenv("KBROKER_CONTROL_URL") + "/v1/" + operation
	request, err := http.NewRequest("POST", url, strings.NewReader(fields))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+os.Getenv("KBROKER_CONTROL_TOKEN"))
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&result); err != nil || response.StatusCode != 200 {
		t.Fatal(operation, result["message"], err)
	}
	return result
}

func TestALostAcknowledgementDoesNotDuplicateTheOrder(t *testing.T) {
	control(t, "reset", `{}`)
	control(t, "faults/add", `{"api": "Produce", "disconnect": "after", "count": 1}`)

	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("a")).FirstErr(); err != nil {
		t.Fatal(err)
	}

	attempts := control(t, "requests", `{"api": "Produce"}`)["requests"].([]any)
	records := control(t, "records", `{"topic": "orders"}`)["records"].([]any)
	if len(attempts) != 2 || len(records) != 1 {
		t.Fatalf("%d attempts wrote %d records, want 2 and 1", len(attempts), len(records))
	}
}
