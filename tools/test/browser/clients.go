package main

import (
	"errors"
	"net/url"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
)

// closeConnection finds a consumer whose client ID is markup by its topic.
func (t *test) closeConnection(b *tab) error {
	consumer, err := kgo.NewClient(append(rig.ClientOptions(t.cluster.Bootstrap()), kgo.ClientID(markup), kgo.ConsumeTopics(topic))...)
	if err != nil {
		return err
	}
	defer consumer.Close()
	if err := consumer.PollFetches(b.ctx).Err(); err != nil {
		return err
	}
	b.open(t.url(2, "/clients?topic="+topic+"&client-id="+url.QueryEscape(markup)))
	b.see("#connections tbody", "<script class=injected>")
	err = checkNoMarkup(b)
	b.click("#connections button")
	b.submit("#confirm-yes", 200)
	b.see("#flash", "Closed the connection")
	return errors.Join(err, checkNoMarkup(b))
}
