// The driver of sarama. The test generates settings.go, whose function `advise` applies the settings of a job.
package main

import (
	"context"
	"errors"
	"time"

	"applications/job"

	"github.com/IBM/sarama"
)

func configOf(job *job.Job) *sarama.Config {
	config := sarama.NewConfig()
	config.ClientID = job.Name
	advise(job.Name, config)
	return config
}

func recordOf(job *job.Job, value []byte) *sarama.ProducerMessage {
	return &sarama.ProducerMessage{Topic: job.Output(), Key: sarama.StringEncoder("key"), Value: sarama.ByteEncoder(value)}
}

func produce(current *job.Job) error {
	config := configOf(current)
	config.Producer.Return.Successes = true
	producer, err := sarama.NewAsyncProducer(current.Brokers(), config)
	if err != nil {
		return err
	}
	defer producer.Close()
	for _, value := range job.Values {
		producer.Input() <- recordOf(current, []byte(value))
		time.Sleep(job.BatchGap)
	}
	for range job.Values {
		select {
		case <-producer.Successes():
		case failure := <-producer.Errors():
			return failure
		}
	}
	return nil
}

var errFinished = errors.New("finished")
var errRewind = errors.New("rewind")

// A handler passes each message to `handle`, and ends the job with `stop`.
type handler struct {
	handle       func(sarama.ConsumerGroupSession, *sarama.ConsumerMessage) error
	stop         context.CancelCauseFunc
	endsAtRevoke bool
}

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	isAtEnd := false
	defer func() {
		session.Commit()
		if isAtEnd && h.endsAtRevoke {
			h.stop(errFinished)
		}
	}()
	for {
		select {
		case <-session.Context().Done():
			return nil
		case message, isOpen := <-claim.Messages():
			if !isOpen {
				return nil
			}
			if err := h.handle(session, message); errors.Is(err, errRewind) {
				return nil
			} else if err != nil {
				h.stop(err)
				return nil
			}
			isAtEnd = string(message.Value) == job.Last
			if isAtEnd && !h.endsAtRevoke {
				h.stop(errFinished)
			}
		}
	}
}

func runGroup(current *job.Job, handle func(sarama.ConsumerGroupSession, *sarama.ConsumerMessage) error) error {
	group, err := sarama.NewConsumerGroup(current.Brokers(), current.Name, configOf(current))
	if err != nil {
		return err
	}
	defer group.Close()
	ctx, stop := context.WithCancelCause(context.Background())
	defer stop(nil)
	go func() {
		for err := range group.Errors() {
			if errors.Is(err, sarama.ErrOffsetOutOfRange) {
				stop(err)
			}
		}
	}()
	for ctx.Err() == nil {
		err := group.Consume(ctx, []string{current.Input()}, handler{handle, stop, current.Action == "revoke"})
		if errors.Is(err, sarama.ErrClosedConsumerGroup) {
			return err
		}
	}
	if errors.Is(context.Cause(ctx), errFinished) {
		return nil
	}
	return context.Cause(ctx)
}

func consume(current *job.Job) error {
	return runGroup(current, func(session sarama.ConsumerGroupSession, message *sarama.ConsumerMessage) error {
		if err := current.Process(message.Value); err != nil {
			return err
		}
		session.MarkMessage(message, "")
		return nil
	})
}

func copyRecords(current *job.Job) error {
	producer, err := sarama.NewSyncProducer(current.Brokers(), configOf(current))
	if err != nil {
		return err
	}
	defer producer.Close()
	return runGroup(current, func(session sarama.ConsumerGroupSession, message *sarama.ConsumerMessage) error {
		if _, _, err := producer.SendMessage(recordOf(current, message.Value)); err != nil {
			return err
		}
		session.MarkMessage(message, "")
		return nil
	})
}

func transact(current *job.Job) error {
	config := configOf(current)
	config.Producer.Transaction.ID = current.Name
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Net.MaxOpenRequests = 1
	producer, err := sarama.NewSyncProducer(current.Brokers(), config)
	if err != nil {
		return err
	}
	defer producer.Close()
	hasAborted := false
	return runGroup(current, func(session sarama.ConsumerGroupSession, message *sarama.ConsumerMessage) error {
		if err := producer.BeginTxn(); err != nil {
			return err
		}
		if _, _, err := producer.SendMessage(recordOf(current, message.Value)); err != nil {
			return err
		}
		if !hasAborted {
			hasAborted = true
			if err := producer.AbortTxn(); err != nil {
				return err
			}
			return errRewind
		}
		metadata := sarama.NewConsumerGroupMetadataFromSession(session, current.Name, nil)
		if err := producer.AddMessageToTxnWithGroupMetadata(message, metadata, nil); err != nil {
			return err
		}
		return producer.CommitTxn()
	})
}

func create(current *job.Job) error {
	admin, err := sarama.NewClusterAdmin(current.Brokers(), configOf(current))
	if err != nil {
		return err
	}
	defer admin.Close()
	name, partitions := current.Name+"-new", int32(1)
	return admin.CreateTopic(name, &sarama.TopicDetail{NumPartitions: partitions, ReplicationFactor: 3}, false)
}

func main() {
	job.Run(map[string]func(*job.Job) error{
		"produce": produce, "consume": consume, "revoke": consume, "copy": copyRecords, "transact": transact, "create": create,
	})
}
