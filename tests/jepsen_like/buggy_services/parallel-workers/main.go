// Applies orders to customer accounts, several at a time, and logs them in a file. A customer's orders must be applied in order.
//
// The bug: the orders of a batch are dealt to the workers in turn instead of by key, so an order can overtake an earlier one.
package main

import (
	"context"
	"fmt"
	"hash/crc32"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/IBM/sarama"
)

const workers = 8

var fixed = os.Getenv("FIXED") == "1"

type handler struct{ journal *os.File }

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for first := range claim.Messages() {
		if session.Context().Err() != nil {
			break
		}
		time.Sleep(100 * time.Millisecond) // Let a batch build up.
		batch := []*sarama.ConsumerMessage{first}
		for range min(len(claim.Messages()), 50) {
			batch = append(batch, <-claim.Messages())
		}
		h.applyAll(batch)
		session.MarkMessage(batch[len(batch)-1], "")
	}
	return nil
}

func (h handler) applyAll(batch []*sarama.ConsumerMessage) {
	var shares [workers][]*sarama.ConsumerMessage
	for index, order := range batch {
		worker := index % workers
		if fixed {
			worker = int(crc32.ChecksumIEEE(order.Key) % workers)
		}
		shares[worker] = append(shares[worker], order)
	}
	var running sync.WaitGroup
	for _, share := range shares {
		running.Go(func() {
			for _, order := range share {
				time.Sleep(rand.N(30 * time.Millisecond)) // The call to the account service.
				if _, err := fmt.Fprintf(h.journal, "%s\n", order.Value); err != nil {
					log.Fatal(err)
				}
			}
		})
	}
	running.Wait()
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	journal, err := os.OpenFile(os.Getenv("RAFTKAFKA_SCRATCH")+"/accounts.log", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		log.Fatal(err)
	}
	for ctx.Err() == nil {
		if err := consume(ctx, handler{journal}); err != nil {
			log.Println("A new consumer continues from the committed offsets after:", err)
			time.Sleep(200 * time.Millisecond)
		}
	}
}

func consume(ctx context.Context, accounts handler) error {
	config := sarama.NewConfig()
	config.Version = sarama.V3_6_0_0
	config.Net.DialTimeout = 3 * time.Second
	config.Net.ReadTimeout = 10 * time.Second
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Group.Session.Timeout = 6 * time.Second
	config.Consumer.Group.Heartbeat.Interval = time.Second
	config.Consumer.Group.Rebalance.Timeout = 8 * time.Second
	group, err := sarama.NewConsumerGroup(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ","), "accounts", config)
	if err != nil {
		return err
	}
	defer group.Close()
	for err == nil && ctx.Err() == nil {
		err = group.Consume(ctx, []string{"orders"}, accounts) // It returns at each rebalance.
	}
	return err
}
