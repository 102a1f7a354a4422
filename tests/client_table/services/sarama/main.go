// Copies the topic "in" to the topic "out", at least once.
//
// MODE=pipelined uses the asynchronous producer, which has several Produce requests in flight. MODE=rack fetches from a replica in the
// service's rack. The producer's own retries end within a second, so the service sends a record again until it is acknowledged.
// MODE=idempotent uses the idempotent producer.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/IBM/sarama"
)

const (
	batchInterval = 200 * time.Millisecond
	retryBackoff  = 500 * time.Millisecond
	maxPending    = 500
)

var mode = os.Getenv("MODE")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	var handler sarama.ConsumerGroupHandler
	if mode == "pipelined" {
		producer, err := sarama.NewAsyncProducer(brokers, newConfig())
		exitOn(err, "The producer did not start")
		defer producer.AsyncClose()
		handler = newPipeline(producer)
	} else {
		producer, err := sarama.NewSyncProducer(brokers, newConfig())
		exitOn(err, "The producer did not start")
		defer producer.Close()
		handler = batcher{producer: producer}
	}
	group, err := sarama.NewConsumerGroup(brokers, "copy", newConfig())
	exitOn(err, "The consumer did not start")
	defer group.Close()
	go func() {
		for err := range group.Errors() {
			log.Printf("The consumer reported an error: %v", err)
		}
	}()
	for ctx.Err() == nil {
		if err := group.Consume(ctx, []string{"in"}, handler); err != nil {
			log.Printf("The group session failed: %v", err)
			time.Sleep(retryBackoff)
		}
	}
}

func newConfig() *sarama.Config {
	config := sarama.NewConfig()
	config.ClientID = "copy"
	// Without these two settings, old versions send request versions that Kafka 4 does not support.
	if !config.Version.IsAtLeast(sarama.V2_8_0_0) {
		config.Version = sarama.V2_8_0_0
	}
	config.Consumer.Offsets.Retention = 7 * 24 * time.Hour

	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Return.Errors = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	if mode == "idempotent" {
		config.Producer.Idempotent = true
		config.Net.MaxOpenRequests = 1
	}
	if mode == "rack" {
		config.RackID = os.Getenv("RAFTKAFKA_RACK")
	}
	return config
}

func outputOf(input *sarama.ConsumerMessage) *sarama.ProducerMessage {
	return &sarama.ProducerMessage{Topic: "out", Key: sarama.ByteEncoder(input.Key), Value: sarama.ByteEncoder(input.Value)}
}

func exitOn(err error, message string) {
	if err != nil {
		log.Fatalf("%s: %v", message, err)
	}
}

type noSessionHooks struct{}

func (noSessionHooks) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (noSessionHooks) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// A batcher sends the records that have arrived, and waits for their acknowledgements before it sends more.
type batcher struct {
	noSessionHooks
	producer sarama.SyncProducer
}

func (b batcher) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for first := range claim.Messages() {
		time.Sleep(batchInterval)
		batch := []*sarama.ConsumerMessage{first}
		for len(claim.Messages()) > 0 && len(batch) < maxPending {
			batch = append(batch, <-claim.Messages())
		}
		for err := b.send(batch); err != nil; err = b.send(batch) {
			log.Printf("The send failed: %v", err)
			time.Sleep(retryBackoff)
		}
		session.MarkMessage(batch[len(batch)-1], "")
	}
	return nil
}

func (b batcher) send(batch []*sarama.ConsumerMessage) error {
	outputs := make([]*sarama.ProducerMessage, len(batch))
	for i, input := range batch {
		outputs[i] = outputOf(input)
	}
	return b.producer.SendMessages(outputs)
}

// A pipeline sends each record at once, and marks the inputs in their order as the acknowledgements arrive.
type pipeline struct {
	noSessionHooks
	producer sarama.AsyncProducer
}

type delivery struct {
	input        *sarama.ConsumerMessage
	acknowledged chan struct{}
}

func newPipeline(producer sarama.AsyncProducer) pipeline {
	p := pipeline{producer: producer}
	go func() {
		for output := range producer.Successes() {
			close(output.Metadata.(delivery).acknowledged)
		}
	}()
	go func() {
		for failure := range producer.Errors() {
			log.Printf("The send failed: %v", failure.Err)
			failed := failure.Msg.Metadata.(delivery)
			time.AfterFunc(retryBackoff, func() { p.send(failed) })
		}
	}()
	return p
}

func (p pipeline) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	pending := make(chan delivery, maxPending)
	go func() {
		defer close(pending)
		for input := range claim.Messages() {
			next := delivery{input, make(chan struct{})}
			p.send(next)
			pending <- next
		}
	}()
	for oldest := range pending {
		<-oldest.acknowledged
		session.MarkMessage(oldest.input, "")
	}
	return nil
}

func (p pipeline) send(d delivery) {
	output := outputOf(d.input)
	output.Metadata = d
	p.producer.Input() <- output
}
