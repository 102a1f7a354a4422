// The driver of franz-go. The test generates settings.go, whose function `advised` returns the options of a job.
package main

import (
	"context"
	"errors"
	"time"

	"applications/job"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

var ctx = context.Background()

func optionsOf(current *job.Job, more ...kgo.Opt) []kgo.Opt {
	options := append(more, kgo.SeedBrokers(current.Brokers()...), kgo.ClientID(current.Name))
	if current.Action != "produce" && current.Action != "create" {
		options = append(options, kgo.ConsumerGroup(current.Name), kgo.ConsumeTopics(current.Input()))
	}
	return append(options, advised(current.Name)...)
}

func withClient(action func(*job.Job, *kgo.Client) error) func(*job.Job) error {
	return func(current *job.Job) error {
		client, err := kgo.NewClient(optionsOf(current)...)
		if err != nil {
			return err
		}
		defer client.Close()
		return action(current, client)
	}
}

func recordOf(current *job.Job, value []byte) *kgo.Record {
	return &kgo.Record{Topic: current.Output(), Key: []byte("key"), Value: value}
}

func produce(current *job.Job, client *kgo.Client) error {
	results := make(chan error, len(job.Values))
	for _, value := range job.Values {
		client.Produce(ctx, recordOf(current, []byte(value)), func(_ *kgo.Record, err error) { results <- err })
		time.Sleep(job.BatchGap)
	}
	for range job.Values {
		if err := <-results; err != nil {
			return err
		}
	}
	return nil
}

func consume(current *job.Job, client *kgo.Client) error {
	var records []*kgo.Record // processed, but not committed
	for {
		polling, cancel := context.WithTimeout(ctx, time.Second)
		fetches := client.PollFetches(polling)
		cancel()
		if fetches.IsClientClosed() {
			return kgo.ErrClientClosed
		}
		for _, failure := range fetches.Errors() {
			if errors.Is(failure.Err, kerr.OffsetOutOfRange) {
				return failure.Err
			}
		}
		for _, record := range fetches.Records() {
			if current.Action == "copy" {
				if err := client.ProduceSync(ctx, recordOf(current, record.Value)).FirstErr(); err != nil {
					return err
				}
			}
			if err := current.Process(record.Value); err != nil {
				return err
			}
			records = append(records, record)
		}
		if len(records) == 0 || client.CommitRecords(ctx, records...) != nil {
			continue
		}
		if string(records[len(records)-1].Value) == job.Last {
			return nil
		}
		records = nil
	}
}

func revoke(current *job.Job) error {
	var processed []*kgo.Record
	polling, stop := context.WithCancel(ctx)
	defer stop()
	onRevoked := kgo.OnPartitionsRevoked(func(ctx context.Context, client *kgo.Client, _ map[string][]int32) {
		if len(processed) == 0 || polling.Err() != nil {
			return
		}
		if client.CommitRecords(ctx, processed...) == nil && string(processed[len(processed)-1].Value) == job.Last {
			stop()
		}
	})
	client, err := kgo.NewClient(optionsOf(current, onRevoked, kgo.BlockRebalanceOnPoll())...)
	if err != nil {
		return err
	}
	defer client.Close()
	for polling.Err() == nil {
		client.PollFetches(polling).EachRecord(func(record *kgo.Record) {
			processed = append(processed, record)
			current.Values = append(current.Values, string(record.Value))
		})
		client.AllowRebalance()
	}
	return nil
}

func transact(current *job.Job) error {
	session, err := kgo.NewGroupTransactSession(optionsOf(current)...)
	if err != nil {
		return err
	}
	defer session.Close()
	hasAborted := false
	for {
		records := session.PollFetches(ctx).Records()
		if len(records) == 0 {
			continue
		}
		if err := session.Begin(); err != nil {
			return err
		}
		for _, record := range records {
			if err := session.ProduceSync(ctx, recordOf(current, record.Value)).FirstErr(); err != nil {
				return err
			}
		}
		if !hasAborted {
			hasAborted = true
			if _, err := session.End(ctx, kgo.TryAbort); err != nil {
				return err
			}
			continue
		}
		isCommitted, err := session.End(ctx, kgo.TryCommit)
		if err != nil || (isCommitted && string(records[len(records)-1].Value) == job.Last) {
			return err
		}
	}
}

func create(current *job.Job, client *kgo.Client) error {
	name, partitions := current.Name+"-new", int32(1)
	_, err := kadm.NewClient(client).CreateTopic(ctx, partitions, 3, nil, name)
	return err
}

func main() {
	job.Run(map[string]func(*job.Job) error{
		"produce":  withClient(produce),
		"consume":  withClient(consume),
		"copy":     withClient(consume),
		"create":   withClient(create),
		"revoke":   revoke,
		"transact": transact,
	})
}
