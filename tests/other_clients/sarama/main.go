// Copies the topic "source" to "copy" in transactions, with sarama, until it is killed. See test_copying.py for its environment.
package main

import (
	"context"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

const name = "copier"

type copier struct {
	sync.Mutex // each partition is consumed by its own goroutine
	producer   sarama.SyncProducer
	giveUp     context.CancelCauseFunc
}

func main() {
	for {
		log.Println("begins anew:", copyUntilError())
		time.Sleep(100 * time.Millisecond)
	}
}

func copyUntilError() error {
	brokers := strings.Split(os.Getenv("BOOTSTRAP"), ",")
	producer, err := sarama.NewSyncProducer(brokers, settings())
	if err != nil {
		return err
	}
	defer producer.Close()
	group, err := sarama.NewConsumerGroup(brokers, name, settings())
	if err != nil {
		return err
	}
	defer group.Close()
	ctx, giveUp := context.WithCancelCause(context.Background())
	giveUp(group.Consume(ctx, []string{"source"}, &copier{producer: producer, giveUp: giveUp}))
	return context.Cause(ctx)
}

func settings() *sarama.Config {
	config := sarama.NewConfig()
	config.Version = sarama.V3_6_0_0
	config.Net.TLS.Enable = true
	config.Net.SASL.Enable = true
	config.Net.SASL.User, config.Net.SASL.Password = os.Getenv("LOGIN"), os.Getenv("PASSWORD")
	if os.Getenv("VARIANT") == "oldest-handshake" {
		config.Net.SASL.Version = sarama.SASLHandshakeV0
		config.ApiVersionsRequest = false
	}
	config.Net.MaxOpenRequests = 1
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Compression = sarama.CompressionLZ4
	config.Producer.Transaction.ID = name
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.Group.Session.Timeout = 6 * time.Second
	return config
}

func (*copier) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*copier) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (c *copier) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		c.Lock()
		for _, end := range []func() error{c.producer.AbortTxn, c.producer.CommitTxn} {
			if session.Context().Err() == nil {
				if err := c.copy(message, end); err != nil {
					c.giveUp(err)
				}
			}
		}
		c.Unlock()
	}
	return nil
}

func (c *copier) copy(message *sarama.ConsumerMessage, end func() error) error {
	if err := c.producer.BeginTxn(); err != nil {
		return err
	}
	if _, _, err := c.producer.SendMessage(&sarama.ProducerMessage{Topic: "copy", Value: sarama.ByteEncoder(message.Value)}); err != nil {
		return err
	}
	if err := c.producer.AddMessageToTxn(message, name, nil); err != nil {
		return err
	}
	return end()
}
