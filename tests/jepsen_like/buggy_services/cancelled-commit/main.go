// Archives orders in a file.
//
// The bug: the last commit uses the context that SIGTERM has cancelled, so the shutdown fails.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

var fixed = os.Getenv("FIXED") == "1"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	archive, err := os.OpenFile(os.Getenv("RAFTKAFKA_SCRATCH")+"/archive.log", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		log.Fatal(err)
	}
	// An automatic commit covers only the records of earlier polls, which the loop has finished.
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("archive"),
		kgo.ConsumeTopics("orders"),
		kgo.AutoCommitInterval(time.Second),
		kgo.SessionTimeout(6*time.Second),
		kgo.HeartbeatInterval(time.Second),
		kgo.FetchMaxWait(time.Second),
		kgo.MetadataMinAge(500*time.Millisecond),
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Println("The fetch failed:", err) })
		fetches.EachRecord(func(order *kgo.Record) {
			if _, err := fmt.Fprintf(archive, "%s\n", order.Value); err != nil {
				log.Fatal(err)
			}
		})
	}
	parent := ctx
	if fixed {
		parent = context.Background()
	}
	commitContext, cancel := context.WithTimeout(parent, 8*time.Second)
	defer cancel()
	// The next owner repeats what a rebalance keeps this commit from storing.
	if err := client.CommitUncommittedOffsets(commitContext); err != nil && !errors.As(err, new(*kerr.Error)) {
		log.Fatal("The last commit failed: ", err)
	}
}
