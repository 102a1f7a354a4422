// Writes each payroll to a ledger in one transaction, and pays out the entries that it reads back.
//
// The bug: franz-go reads uncommitted records by default, so the service also pays the entries of aborted transactions.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var fixed = os.Getenv("FIXED") == "1"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var tasks sync.WaitGroup
	tasks.Go(func() { writePayrolls(ctx) })
	tasks.Go(func() { payOut(ctx) })
	tasks.Wait()
}

func newClient(options ...kgo.Opt) *kgo.Client {
	brokers := kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...)
	client, err := kgo.NewClient(append(options, brokers, kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(500*time.Millisecond))...)
	if err != nil {
		log.Fatal(err)
	}
	return client
}

func writePayrolls(ctx context.Context) {
	options := []kgo.Opt{kgo.ClientID("payroll"), kgo.TransactionalID("payroll"), kgo.ProducerLinger(0)}
	client := newClient(options...)
	for payroll := 1; ctx.Err() == nil; payroll++ {
		for err := writePayroll(client, payroll); err != nil; err = writePayroll(client, payroll) {
			log.Println("A new producer repeats the payroll after:", err)
			client.Close()
			time.Sleep(200 * time.Millisecond)
			client = newClient(options...)
		}
		time.Sleep(100 * time.Millisecond)
	}
	client.Close()
}

func writePayroll(client *kgo.Client, payroll int) error {
	ctx := context.Background() // A shutdown lets the transaction finish.
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	var results kgo.FirstErrPromise
	for employee := range 8 {
		time.Sleep(10 * time.Millisecond) // The calculation of the salary.
		entry := fmt.Appendf(nil, `{"payroll": %d, "employee": %d}`, payroll, employee)
		client.Produce(ctx, &kgo.Record{Topic: "ledger", Key: fmt.Append(nil, "employee-", employee), Value: entry}, results.Promise())
	}
	if err := results.Err(); err != nil {
		return errors.Join(err, client.EndTransaction(ctx, kgo.TryAbort))
	}
	return client.EndTransaction(ctx, kgo.TryCommit)
}

func payOut(ctx context.Context) {
	options := []kgo.Opt{kgo.ClientID("payout"), kgo.ConsumerGroup("payout"), kgo.ConsumeTopics("ledger"), kgo.FetchMaxWait(time.Second)}
	if fixed {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	client := newClient(options...)
	defer client.Close()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Println("The fetch failed:", err) })
		fetches.EachRecord(func(entry *kgo.Record) { fmt.Printf("paid %s\n", entry.Value) })
	}
}
