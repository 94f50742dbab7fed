package main

import (
	"context"
	"errors"

	"github.com/IBM/sarama"
)

// saramaProducer is a transactional producer. It is also the handler of the group member that reads its input.
type saramaProducer struct {
	client   saramaClient
	producer sarama.SyncProducer
	// member stays in the group until the transaction ends, because sarama sends the offsets only then.
	member sarama.ConsumerGroup
	added  chan error // the result of adding the offset to the transaction
}

func (s saramaClient) newProducer(context.Context) (transactionalProducer, error) {
	c := s.config()
	c.Producer.RequiredAcks = sarama.WaitForAll
	c.Producer.Return.Successes = true
	c.Producer.Idempotent = true
	c.Producer.Transaction.ID = s.cmd.TransactionalID
	c.Net.MaxOpenRequests = 1
	p, err := sarama.NewSyncProducer(s.brokers(), c)
	return &saramaProducer{client: s, producer: p}, err
}

func (p *saramaProducer) begin(ctx context.Context, value string) error {
	cmd := p.client.cmd
	if err := p.producer.BeginTxn(); err != nil {
		return err
	}
	if _, _, err := p.producer.SendMessage(&sarama.ProducerMessage{Topic: cmd.Output, Value: sarama.StringEncoder(value)}); err != nil {
		return err
	}
	member, err := sarama.NewConsumerGroup(p.client.brokers(), cmd.Group, p.client.config())
	if err != nil {
		return err
	}
	p.member, p.added = member, make(chan error, 1)
	left := make(chan error, 1)
	go func() { left <- member.Consume(ctx, []string{cmd.Topic}, p) }()
	select {
	case err := <-p.added:
		return err
	case err := <-left:
		return errors.Join(errors.New("the member has read no record"), err)
	}
}

func (*saramaProducer) Setup(sarama.ConsumerGroupSession) error { return nil }

func (*saramaProducer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (p *saramaProducer) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	if m, ok := <-claim.Messages(); ok {
		printRecord("", saramaRecord(m))
		p.added <- p.producer.AddMessageToTxnWithGroupMetadata(m, sarama.NewConsumerGroupMetadataFromSession(s, p.client.cmd.Group, nil), nil)
	}
	<-s.Context().Done()
	return nil
}

func (p *saramaProducer) end(_ context.Context, commit bool) error {
	defer p.member.Close()
	if commit {
		return p.producer.CommitTxn()
	}
	return p.producer.AbortTxn()
}

func (p *saramaProducer) close() { p.producer.Close() }
