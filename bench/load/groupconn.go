package load

import (
	"bufio"
	"context"
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/net/wire/rawconn"
)

// dialCoordinator opens a connection for each consumer, once the only broker has loaded all partitions of
// __consumer_offsets. The connections close when ctx ends. A thousand library clients would use more CPU time than the
// broker.
func (o *Options) dialCoordinator(ctx context.Context) (conns []*rawconn.Conn, err error) {
	err = o.withAdmin(func(adm *kadm.Client) error {
		return poll(ctx, leaderTime, "the group coordinator", func() bool {
			if _, err := adm.FetchOffsets(ctx, o.Topic); err != nil { // creates the topic
				return false
			}
			ends, err := adm.ListEndOffsets(ctx, "__consumer_offsets")
			if err != nil || ends.Error() != nil {
				return false
			}
			_, err = adm.ListGroups(ctx)
			return err == nil
		})
	})
	for err == nil && len(conns) < o.Consumers {
		var conn net.Conn
		if conn, err = new(net.Dialer).DialContext(ctx, "tcp", o.Seeds[0]); err == nil {
			context.AfterFunc(ctx, func() { conn.Close() })
			conns = append(conns, rawconn.New(struct {
				io.Reader
				io.Writer
			}{bufio.NewReader(conn), conn}, "load"))
		}
	}
	return conns, err
}
