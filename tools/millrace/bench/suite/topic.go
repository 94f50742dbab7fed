package suite

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/load"
	"millrace/net/wait"
)

// TopicPrefix begins the name of every topic that a run creates.
const TopicPrefix = "millrace-bench-"

// adminTime bounds the creation and the deletion of the topic.
const adminTime = 30 * time.Second

// attemptTime bounds each request of the deletion, so that a broker that hangs does not use up adminTime. A deletion that is merely
// slow continues, and a later attempt finds the topic gone.
const attemptTime = 5 * time.Second

// topic is the topic of a run.
type topic struct {
	client *kgo.Client
	name   string
	// mayExist is set unless the cluster has refused to create the topic.
	mayExist bool
}

func newTopic(client *kgo.Client) *topic {
	return &topic{client: client, name: TopicPrefix + strings.ToLower(rand.Text()[:12])}
}

// create returns the DurabilityConfigs of the new topic. It ignores a cancellation, because a deletion could overtake an
// abandoned request.
func (t *topic) create(ctx context.Context, p Plan) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), adminTime)
	defer cancel()
	configs := map[string]*string{}
	for name, value := range p.TopicConfig {
		configs[name] = &value
	}
	responses, err := kadm.NewClient(t.client).CreateTopics(ctx, int32(p.Partitions), int16(p.Replicas), configs, t.name)
	r := responses[t.name]
	t.mayExist = r.Err == nil || kerr.IsRetriable(r.Err)
	if err == nil && r.Err != nil {
		err = &kadm.ErrAndMessage{Err: r.Err, ErrMessage: r.ErrMessage}
	}
	if err != nil {
		return nil, fmt.Errorf("create topic %s: %w", t.name, err)
	}
	found := map[string]string{}
	for _, name := range load.DurabilityConfigs {
		if value := r.Configs[name].Value; value != nil {
			found[name] = *value
		}
	}
	return found, nil
}

// checkRights returns a denial if the cluster says that the client cannot write, read or delete the topic. Without this
// check, a client that may not delete would leave all its records behind.
func (t *topic) checkRights(ctx context.Context) error {
	const needed = 1<<kmsg.ACLOperationWrite | 1<<kmsg.ACLOperationRead | 1<<kmsg.ACLOperationDelete
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.IncludeTopicAuthorizedOperations = []kmsg.MetadataRequestTopic{{Topic: &t.name}}, true
	resp, err := req.RequestWith(ctx, t.client)
	if err != nil {
		return fmt.Errorf("describe topic %s: %w", t.name, err)
	}
	for _, described := range resp.Topics {
		// The operations are negative if the cluster does not tell them.
		allowed := described.AuthorizedOperations
		if described.ErrorCode == kerr.TopicAuthorizationFailed.Code || described.ErrorCode == 0 && allowed > 0 && allowed&needed != needed {
			return kerr.TopicAuthorizationFailed
		}
	}
	return nil
}

// LeftTopicError says that a run failed to delete its topic.
type LeftTopicError struct {
	Topic string
	Cause error
	// RunError is the error that ended the run, or nil if the result is complete.
	RunError error
}

func (e *LeftTopicError) Error() string { return fmt.Sprintf("delete topic %s: %v", e.Topic, e.Cause) }

// delete also works after ctx has ended.
func (t *topic) delete(ctx context.Context) error {
	if !t.mayExist {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), adminTime)
	defer cancel()
	for {
		attempt, cancel := context.WithTimeout(ctx, attemptTime)
		_, err := kadm.NewClient(t.client).DeleteTopic(attempt, t.name)
		cancel()
		if err == nil || errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil
		}
		if _, refused := errors.AsType[*kerr.Error](err); refused && !kerr.IsRetriable(err) {
			return err
		}
		if !wait.Sleep(ctx.Done(), time.Second) {
			return err
		}
		// The client sends the deletion to the controller that the last Metadata response named.
		attempt, cancel = context.WithTimeout(ctx, attemptTime)
		_, _ = t.client.Request(attempt, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}) // the next attempt reports a failure
		cancel()
	}
}
