// Indexes orders in a file. The consumer runs in a goroutine, as it would next to an HTTP server.
//
// The bug: the goroutine returns at its first error, while the process lives on and looks healthy.
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/segmentio/kafka-go"
)

var fixed = os.Getenv("FIXED") == "1"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	index, err := os.OpenFile(os.Getenv("RAFTKAFKA_SCRATCH")+"/index.log", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		log.Fatal(err)
	}
	var consumer sync.WaitGroup
	consumer.Go(func() {
		for ctx.Err() == nil {
			log.Println("The consumer has stopped:", consume(ctx, index))
			if !fixed {
				return
			}
			time.Sleep(200 * time.Millisecond)
		}
	})
	<-ctx.Done()
	consumer.Wait()
}

// dialResponsive connects to a broker, and fails unless it responds. kafka-go uses the first broker that accepts a connection, which a
// paused one does too, and then waits for its metadata without a timeout.
func dialResponsive(ctx context.Context, network, address string) (net.Conn, error) {
	connection, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	probe := kafka.NewConnWith(connection, kafka.ConnConfig{ClientID: "indexer"})
	probe.SetDeadline(time.Now().Add(3 * time.Second))
	if _, err := probe.ApiVersions(); err != nil {
		connection.Close()
		return nil, err
	}
	return connection, connection.SetDeadline(time.Time{})
}

func consume(ctx context.Context, index *os.File) error {
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers:           strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ","),
		Dialer:            &kafka.Dialer{ClientID: "indexer", Timeout: 3 * time.Second, DialFunc: dialResponsive},
		GroupID:           "indexer",
		Topic:             "orders",
		MaxWait:           time.Second,
		SessionTimeout:    6 * time.Second,
		RebalanceTimeout:  8 * time.Second,
		HeartbeatInterval: time.Second,
		JoinGroupBackoff:  time.Second,
		// Without this, a member that joins while the topic is missing from a broker's metadata never gets a partition.
		WatchPartitionChanges: true,
	})
	defer reader.Close()
	for {
		order, err := reader.FetchMessage(ctx)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(index, "%s\n", order.Value); err != nil {
			return err
		}
		if err := reader.CommitMessages(ctx, order); err != nil {
			return err
		}
	}
}
