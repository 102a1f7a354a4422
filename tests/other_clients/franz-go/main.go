// Copies the topic "source" to "copy" in transactions, with franz-go, until it is killed. See test_copying.py for its environment.
package main

import (
	"context"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

const name = "copier"

func main() {
	for {
		log.Println("begins anew:", copyUntilError())
		time.Sleep(100 * time.Millisecond)
	}
}

func copyUntilError() error {
	ctx := context.Background()
	protocol := kgo.SessionTimeout(6 * time.Second)
	if os.Getenv("VARIANT") == "consumer-protocol" {
		protocol = kgo.ServerSideBalancer()
	}
	session, err := kgo.NewGroupTransactSession(
		kgo.SeedBrokers(strings.Split(os.Getenv("BOOTSTRAP"), ",")...),
		kgo.DialTLS(),
		kgo.SASL(plain.Auth{User: os.Getenv("LOGIN"), Pass: os.Getenv("PASSWORD")}.AsMechanism()),
		kgo.TransactionalID(name),
		kgo.ConsumerGroup(name),
		kgo.ConsumeTopics("source"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(200*time.Millisecond),
		kgo.MetadataMinAge(200*time.Millisecond),
		protocol,
	)
	if err != nil {
		return err
	}
	defer session.Close()
	for end := kgo.TryAbort; ; end = !end {
		fetches := session.PollRecords(ctx, 3)
		if err := fetches.Err(); err != nil {
			return err
		}
		if err := session.Begin(); err != nil {
			return err
		}
		for _, record := range fetches.Records() {
			if err := session.ProduceSync(ctx, &kgo.Record{Topic: "copy", Value: record.Value}).FirstErr(); err != nil {
				return err
			}
		}
		if _, err := session.End(ctx, end); err != nil {
			return err
		}
	}
}
