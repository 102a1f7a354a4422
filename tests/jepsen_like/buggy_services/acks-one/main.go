// Accepts bookings, and confirms each one when Kafka has acknowledged it.
//
// The bug: sarama waits only for the leader by default, so confirmed bookings are lost if it crashes before its followers have them.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/IBM/sarama"
)

var fixed = os.Getenv("FIXED") == "1"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	config := sarama.NewConfig()
	config.Version = sarama.V3_6_0_0
	config.Net.MaxOpenRequests = 1
	config.Net.DialTimeout = 3 * time.Second
	config.Net.ReadTimeout = 5 * time.Second
	config.Producer.Timeout = 4 * time.Second
	config.Producer.Return.Successes = true
	// These retries must outlast a failover, because the broker cannot recognize a record that the application sends again.
	config.Producer.Retry.Max = 300
	config.Metadata.Retry.Max = 100
	if fixed {
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Producer.Idempotent = true
	}
	producer, err := sarama.NewSyncProducer(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ","), config)
	if err != nil {
		log.Fatal(err)
	}
	defer producer.Close()

	for booking := 1; ctx.Err() == nil; time.Sleep(25 * time.Millisecond) {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{
			Topic: "bookings",
			Key:   sarama.StringEncoder(fmt.Sprint("hotel-", booking%12)),
			Value: sarama.StringEncoder(fmt.Sprintf(`{"booking": %d}`, booking)),
		})
		if err != nil {
			log.Println("The send failed, and is repeated:", err)
			continue
		}
		booking++
	}
}
