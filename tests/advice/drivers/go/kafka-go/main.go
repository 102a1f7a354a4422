// The driver of kafka-go. The test generates settings.go, whose function `advise` applies the settings of a job.
package main

import (
	"context"
	"errors"
	"io"
	"time"

	"applications/job"

	"github.com/segmentio/kafka-go"
)

var ctx = context.Background()

// The advice names the fields of these types.
type clients struct {
	Writer       *kafka.Writer
	Transport    *kafka.Transport
	ReaderConfig kafka.ReaderConfig
}

func clientsOf(current *job.Job) *clients {
	transport := &kafka.Transport{ClientID: current.Name}
	dialer := *kafka.DefaultDialer
	dialer.ClientID = current.Name
	config := &clients{
		Writer:       &kafka.Writer{Addr: kafka.TCP(current.Brokers()...), Topic: current.Output(), Transport: transport, BatchSize: 1},
		Transport:    transport,
		ReaderConfig: kafka.ReaderConfig{Brokers: current.Brokers(), GroupID: current.Name, Topic: current.Input(), Dialer: &dialer},
	}
	advise(current.Name, config)
	return config
}

func send(writer *kafka.Writer, value []byte) error {
	return writer.WriteMessages(ctx, kafka.Message{Key: []byte("key"), Value: value})
}

func produce(current *job.Job) error {
	writer := clientsOf(current).Writer
	defer writer.Close()
	for _, value := range job.Values {
		if err := send(writer, []byte(value)); err != nil {
			return err
		}
	}
	return nil
}

func consume(current *job.Job) error {
	config := clientsOf(current)
	defer config.Writer.Close()
	reader := kafka.NewReader(config.ReaderConfig)
	defer reader.Close()
	for {
		message, err := reader.FetchMessage(ctx)
		if errors.Is(err, io.EOF) {
			return err
		} else if err != nil {
			continue
		}
		if current.Action == "copy" {
			if err := send(config.Writer, message.Value); err != nil {
				return err
			}
		}
		if err := current.Process(message.Value); err != nil {
			return err
		}
		for reader.CommitMessages(ctx, message) != nil {
			time.Sleep(100 * time.Millisecond)
		}
		if string(message.Value) == job.Last {
			return nil
		}
	}
}

func create(current *job.Job) error {
	conn, err := clientsOf(current).ReaderConfig.Dialer.Dial("tcp", current.Brokers()[0])
	if err != nil {
		return err
	}
	defer conn.Close()
	name, partitions := current.Name+"-new", 1
	return conn.CreateTopics(kafka.TopicConfig{Topic: name, NumPartitions: partitions, ReplicationFactor: 3})
}

func main() {
	job.Run(map[string]func(*job.Job) error{"produce": produce, "consume": consume, "revoke": consume, "copy": consume, "create": create})
}
