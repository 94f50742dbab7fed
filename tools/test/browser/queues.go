package main

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

const queue, deadLetters = "jobs", "dlq.jobs"

func (t *test) createWith(b *tab, name string, checkboxes ...string) {
	b.open(t.url(1, "/topics/~new"))
	b.fill("#field-topic", name)
	b.fill("#field-replicas", "3")
	for _, checkbox := range checkboxes {
		b.click("#field-" + checkbox)
	}
	b.submit(mainButton, 200)
}

func (t *test) useQueue(b *tab) error {
	t.createWith(b, queue, "delay", "ttl", "priority", "index")
	for _, value := range []string{"stays", "is cancelled"} {
		b.open(t.url(1, "/topics/"+queue+"/produce"))
		b.fill("#field-key", "order-17")
		b.fill("#field-value", value)
		b.fill("#field-delay", "1h")
		b.submit(mainButton, 200)
		b.see("#timeline", "Waiting")
	}
	b.open(t.url(2, "/topics/"+queue+"/waiting"))
	b.click("#waiting tr:last-child button")
	b.submit("#confirm-yes", 200)
	b.see(".pager", "1 waiting message")
	b.open(t.url(3, "/topics/"+queue+"/lookup"))
	b.fill("#field-key", "order-17")
	b.submit(mainButton, 200)
	b.submit("#found tbody tr:first-child .num a", 200)
	b.see("#timeline", "Cancelled")
	return t.redrive(b)
}

func (t *test) redrive(b *tab) error {
	t.createWith(b, deadLetters, "dead_letters")
	if b.err != nil {
		return nil
	}
	letter := &kgo.Record{Topic: deadLetters, Value: []byte("again")}
	for name, value := range map[string]string{"topic": queue, "partition": "0", "offset": "0", "group": "workers"} {
		letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: "__dlq.errors." + name, Value: []byte(value)})
	}
	if err := t.client.ProduceSync(b.ctx, letter).FirstErr(); err != nil {
		return err
	}
	b.open(t.url(2, "/topics/"+deadLetters+"/redrive?source="+queue))
	b.submit("#preview", 200)
	b.click("#send")
	b.submit("#confirm-yes", 200)
	b.see("#report", "Sent back 1 dead letter")
	b.click("#report th.num button")
	b.see(`#report [aria-sort="descending"]`, "Records")
	consumer, err := kgo.NewClient(kgo.SeedBrokers(t.cluster.Nodes[0].Addr), kgo.ConsumeTopics(queue), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer consumer.Close()
	fetches := consumer.PollFetches(b.ctx)
	if got := fetches.Records(); len(got) != 1 || string(got[0].Value) != "again" {
		return errors.Join(fetches.Err(), fmt.Errorf("a Kafka client gets %d records, want only the one that was sent back", len(got)))
	}
	return nil
}

func (t *test) manageQueue(b *tab) error {
	b.open(t.url(1, "/queues"))
	b.submit("#create-queue", 200)
	b.fill("#field-name", "mail")
	b.fill("#field-attempts", "3")
	b.click("#field-priorities")
	b.submit(mainButton, 200)
	b.see("#flash", "Created queue mail")
	if b.err != nil {
		return nil
	}
	later := &kgo.Record{Topic: "mail", Value: []byte("later"), Headers: []kgo.RecordHeader{{Key: "millrace.delay.ms", Value: []byte("3600000")}}}
	if err := t.client.ProduceSync(b.ctx, &kgo.Record{Topic: "mail", Value: []byte("now")}, later).FirstErr(); err != nil {
		return err
	}
	b.seeExactly("#counts .tile:first-child .tile-value", "1")
	b.see("#delayed", "later")
	b.open(t.url(2, "/queues/mail/settings"))
	b.fill("#field-ttl", "1d")
	b.submit("#settings button", 200)
	b.see("#flash", "Changed 1 setting.")
	b.open(t.url(3, "/queues/mail/manage"))
	b.click("#purge")
	b.submit("#confirm-yes", 200)
	b.see("#flash", "Dropped 2 jobs")
	b.seeExactly("#counts .tile:first-child .tile-value", "0")
	return nil
}
