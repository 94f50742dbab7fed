package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/data"
	"millrace/broker/dispatch"
	"millrace/broker/security/access"
	"millrace/broker/share"
	"millrace/broker/share/deadletter"
	"millrace/net/server"
	"millrace/segment"
)

// newShareService returns the service that delivers records to share groups.
func (b *Broker) newShareService() *share.Service {
	var mayConsume func(server.Client, string) bool
	if b.guard != nil {
		mayConsume = b.guard.MayConsume
	}
	return share.New(share.Options{
		Consumed:   b.status.Traffic.Consumed,
		Image:      b.meta.Image,
		MayConsume: mayConsume,
		MaxBytes:   b.memory.State.ShareSessions,
		Copies:     b.data.Copies(),
		Leaders:    b.data,
		Store:      b.shareState,
		DeadLetters: deadletter.NewWriter(deadletter.Options{
			Image:        b.meta.Image,
			Call:         b.calls.Call,
			Forward:      func(req kmsg.Request) kmsg.Response { return b.forwarder.Forward(server.Client{}, req) },
			AwaitCurrent: b.client.AwaitCurrent,
			MaxBytes:     b.memory.State.DeadLetters,
			Slots:        b.decompressionSlots,
			Now:          b.clock.Now,
			Logger:       b.log,
		}),
		Slots:         b.decompressionSlots,
		ErrorCode:     data.ErrorCode,
		FilesPerFetch: segment.MaxFilesPerReader(len(b.dirs.Opened)),
		Now:           b.clock.Now,
		Logger:        b.log,
	})
}

// shareFetchAPI returns the row of ShareFetch, whose handler encodes the response itself so as not to copy the records.
func (b *Broker) shareFetchAPI(min, max int16) *dispatch.API {
	return dispatch.OnConnection(kmsg.ShareFetch, min, max, access.ShareFetch, func(r *server.Request, req kmsg.Request, _ func(kmsg.Response)) {
		b.shares.ShareFetch(r, req.(*kmsg.ShareFetchRequest))
	})
}
