// The driver of sarama. The test generates settings.go, whose function `advise` applies the settings of a job.
package main

import (
	"context"
	"errors"
	"sync/atomic"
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

var errRewind = errors.New("rewind")

// A handler passes each message to `handle`, and fails the job with `stop`. It sets `endOffset` after the last value.
type handler struct {
	handle       func(sarama.ConsumerGroupSession, *sarama.ConsumerMessage) error
	stop         context.CancelCauseFunc
	endsAtRevoke bool
	endOffset    *atomic.Int64
}

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	defer session.Commit()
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
			if string(message.Value) == job.Last {
				h.endOffset.Store(message.Offset + 1)
				if !h.endsAtRevoke {
					return nil
				}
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
	var endOffset atomic.Int64
	for ctx.Err() == nil {
		err := group.Consume(ctx, []string{current.Input()}, handler{handle, stop, current.Action == "revoke", &endOffset})
		if errors.Is(err, sarama.ErrClosedConsumerGroup) {
			return err
		}
		if endOffset.Load() == 0 {
			continue
		}
		// A transaction has already confirmed its offsets.
		if current.Action == "transact" {
			return nil
		}
		// A session does not tell whether its commit has failed.
		if committed, err := committedOffset(current); err != nil || committed >= endOffset.Load() {
			return err
		}
	}
	return context.Cause(ctx)
}

func committedOffset(current *job.Job) (int64, error) {
	admin, err := sarama.NewClusterAdmin(current.Brokers(), sarama.NewConfig())
	if err != nil {
		return 0, err
	}
	defer admin.Close()
	response, err := admin.ListConsumerGroupOffsets(current.Name, map[string][]int32{current.Input(): {0}})
	if err != nil {
		return 0, err
	}
	return response.GetBlock(current.Input(), 0).Offset, nil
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
	abort := func() error {
		if err := producer.AbortTxn(); err != nil {
			return err
		}
		return errRewind
	}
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
			return abort()
		}
		metadata := sarama.NewConsumerGroupMetadataFromSession(session, current.Name, nil)
		if err := producer.AddMessageToTxnWithGroupMetadata(message, metadata, nil); err != nil {
			return err
		}
		err := producer.CommitTxn()
		if err != nil && producer.TxnStatus()&sarama.ProducerTxnFlagAbortableError != 0 { // for example, after its session has expired
			return abort()
		}
		return err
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
