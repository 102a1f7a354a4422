// Starts the image with Testcontainers, and produces and consumes a record.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/testcontainers/testcontainers-go/modules/kafka"
	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()

	began := time.Now()
	container, err := kafka.Run(ctx, os.Args[1])
	if container != nil {
		defer container.Terminate(context.Background())
	}
	check(err)
	brokers, err := container.Brokers(ctx)
	check(err)

	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.AllowAutoTopicCreation())
	check(err)
	defer client.Close()
	check(client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("first")}).FirstErr())
	fmt.Printf("first record after %.2f s\n", time.Since(began).Seconds())

	consumer, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumerGroup("test"), kgo.ConsumeTopics("orders"))
	check(err)
	defer consumer.Close()
	fetches := consumer.PollFetches(ctx)
	check(fetches.Err())
	fmt.Printf("consumed %s\n", fetches.Records()[0].Value)
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
