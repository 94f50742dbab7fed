package admin

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/client/records"
)

// propagationTimeout bounds the wait for a broker that is slow to learn of a change.
const propagationTimeout = 3 * time.Second

// Client administers the cluster of a Kafka client.
type Client struct {
	kafka   *kgo.Client
	admin   *kadm.Client
	timeout time.Duration
	// atController means that the seed is a controller listener, which does not answer Metadata.
	atController bool
}

// New returns a client that retries each request for at most timeout. The caller closes kafka.
func New(kafka *kgo.Client, timeout time.Duration) *Client {
	admin := kadm.NewClient(kafka)
	admin.SetTimeoutMillis(int32(min(timeout, time.Hour).Milliseconds()))
	return &Client{kafka: kafka, admin: admin, timeout: timeout}
}

// NewAtController is New for a client whose seed is a controller listener. It can only read and change configs, and reads only
// those of all brokers that were set at run time.
func NewAtController(kafka *kgo.Client, timeout time.Duration) *Client {
	c := New(kafka, timeout)
	c.atController = true
	return c
}

// Retry is records.Retry for at most the client's timeout. The timeout does not interrupt a request.
func (c *Client) Retry(ctx context.Context, request func() error) error {
	return records.RetryWhile(ctx, c.timeout, records.IsTemporary, request)
}

// atCoordinator retries with a new client for each repetition; see the package's comment.
func (c *Client) atCoordinator(ctx context.Context, read func(*kgo.Client) error) error {
	first := true
	return c.Retry(ctx, func() error {
		if first {
			first = false
			return read(c.kafka)
		}
		client, err := kgo.NewClient(append(slices.Clone(c.kafka.Opts()), kgo.ProducerBatchCompression())...) // franz-go changes that list
		if err != nil {
			return err
		}
		defer client.Close()
		return read(client)
	})
}

// Seed returns the broker for the requests that any broker can answer. franz-go would choose the controller or any other, which
// may be down.
func Seed(client *kgo.Client) kmsg.Requestor { return client.SeedBrokers()[0] }

// RetryingSeed is Seed with franz-go's retries after a failure of the connection.
func RetryingSeed(client *kgo.Client) kmsg.Requestor { return retrying{client.SeedBrokers()[0]} }

type retrying struct{ *kgo.Broker }

func (r retrying) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return r.RetriableRequest(ctx, req)
}

// awaitBrokers waits until applied reports that each broker knows a change. The change is committed, so an error only
// ends the wait.
func (c *Client) awaitBrokers(ctx context.Context, applied func(ctx context.Context, broker kmsg.Requestor) (bool, error)) {
	ctx, cancel := context.WithTimeout(ctx, min(propagationTimeout, c.timeout))
	defer cancel()
	ids, _ := BrokerIDs(ctx, c.kafka)
	AskEach(ids, func(id int32) (bool, error) {
		for {
			if ok, err := applied(ctx, c.kafka.Broker(int(id))); ok || err != nil || records.Pause(ctx) != nil {
				return ok, err
			}
		}
	})
}

// AskEach calls ask for all brokers at once, and returns the results in their order.
func AskEach[Broker, A any](brokers []Broker, ask func(Broker) (A, error)) ([]A, []error) {
	answers, errs := make([]A, len(brokers)), make([]error, len(brokers))
	var asking sync.WaitGroup
	for i, b := range brokers {
		asking.Go(func() { answers[i], errs[i] = ask(b) })
	}
	asking.Wait()
	return answers, errs
}
