// Copies the topic "in" to the topic "out", at least once.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/segmentio/kafka-go"
)

const (
	batchInterval   = 200 * time.Millisecond
	maxBatchRecords = 500
	retryBackoff    = 500 * time.Millisecond
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	writer := &kafka.Writer{
		Addr:         kafka.TCP(brokers...),
		Topic:        "out",
		Balancer:     &kafka.Hash{},
		RequiredAcks: kafka.RequireAll,
		BatchTimeout: 10 * time.Millisecond, // The service collects its own batches.
		ErrorLogger:  log.Default(),
	}
	defer writer.Close()
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers:        brokers,
		Topic:          "in",
		GroupID:        "copy",
		SessionTimeout: 10 * time.Second,
		CommitInterval: time.Second,
		ErrorLogger:    log.Default(),
	})
	defer reader.Close()

	for ctx.Err() == nil {
		batch := fetchBatch(ctx, reader)
		if len(batch) == 0 {
			continue
		}
		send(writer, batch)
		if err := reader.CommitMessages(context.Background(), batch...); err != nil {
			log.Printf("The commit failed: %v", err)
		}
	}
}

func fetchBatch(ctx context.Context, reader *kafka.Reader) (batch []kafka.Message) {
	ctx, cancel := context.WithTimeout(ctx, batchInterval)
	defer cancel()
	for ctx.Err() == nil && len(batch) < maxBatchRecords {
		if message, err := reader.FetchMessage(ctx); err == nil {
			batch = append(batch, message)
		} else if ctx.Err() == nil {
			log.Printf("The fetch failed: %v", err)
		}
	}
	return batch
}

// send returns when the brokers have acknowledged every record. The writer's own retries end after a few seconds.
func send(writer *kafka.Writer, batch []kafka.Message) {
	outputs := make([]kafka.Message, len(batch))
	for i, message := range batch {
		outputs[i] = kafka.Message{Key: message.Key, Value: message.Value}
	}
	for {
		err := writer.WriteMessages(context.Background(), outputs...)
		if err == nil {
			return
		}
		log.Printf("The send failed: %v", err)
		time.Sleep(retryBackoff)
	}
}
