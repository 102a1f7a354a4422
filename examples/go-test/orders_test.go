package orders

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type cluster struct {
	BootstrapServers string `json:"bootstrap_servers"`
	URL              string `json:"api_url"`
	Token            string `json:"api_token"`
}

// startCluster starts a cluster that is deleted at the end of the test, or when the
// test process is killed.
func startCluster(t *testing.T) (c cluster) {
	command := exec.Command("raftkafka", "cluster", "disposable", "--api")
	command.Stderr = os.Stderr
	output, err := command.StdoutPipe()
	check(t, err)
	check(t, command.Start())
	t.Cleanup(func() { command.Process.Signal(os.Interrupt); command.Wait() })
	check(t, json.NewDecoder(output).Decode(&c))
	return c
}

func (c cluster) call(t *testing.T, method, path, body string) (result map[string]any) {
	request, err := http.NewRequest(method, c.URL+path, strings.NewReader(body))
	check(t, err)
	request.Header.Set("Authorization", "Bearer "+c.Token)
	response, err := http.DefaultClient.Do(request)
	check(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	check(t, err)
	if response.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %s", method, path, text)
	}
	check(t, json.Unmarshal(text, &result))
	return result
}

func TestProducerSurvivesFaults(t *testing.T) {
	c := startCluster(t)
	c.call(t, "POST", "/v1/topics", `{"name": "orders"}`)
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(c.BootstrapServers, ",")...),
		kgo.MetadataMinAge(100*time.Millisecond),
	)
	check(t, err)
	defer client.Close()
	produce := func(wantOffset int64) {
		order := &kgo.Record{Topic: "orders"}
		record, err := client.ProduceSync(context.Background(), order).First()
		check(t, err)
		if record.Offset != wantOffset {
			t.Fatalf("the record has offset %d, want %d", record.Offset, wantOffset)
		}
	}

	produce(0)
	crash := c.call(t, "POST", "/v1/faults", `{"fault": "kill leader:orders:0"}`)
	produce(1)
	// This request returns when the node is back in the ISR.
	c.call(t, "DELETE", fmt.Sprint("/v1/faults/", crash["id"]), "")

	rule := `{"api": "Produce", "error": "NOT_LEADER_OR_FOLLOWER", "times": 2}`
	rejections := c.call(t, "POST", "/v1/inject-error", rule)
	produce(2)
	state := c.call(t, "GET", fmt.Sprint("/v1/faults/", rejections["id"]), "")
	if count := state["count"]; count != 2.0 {
		t.Fatalf("%v requests were rejected, want 2", count)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
