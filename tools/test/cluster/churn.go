package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
)

const churnPrefix = "churn-"

// churnClients create topics, write and read them, and delete them. No deleted topic may be left in the metadata or on a disk.
type churnClients struct {
	background
	cluster *cluster
	admin   *kadm.Client
	// deleted has the topics whose deletion was confirmed. Names would not do, because a delayed request can create one again.
	deleted map[kadm.TopicID]bool
}

func startChurnClients(ctx context.Context, c *cluster) (*churnClients, error) {
	admin, err := kadm.NewOptClient(rig.ImpatientOptions(c.bootstrap())...)
	if err != nil {
		return nil, err
	}
	w, number := &churnClients{cluster: c, admin: admin, deleted: map[kadm.TopicID]bool{}}, 0
	w.start(ctx, func(ctx context.Context) {
		for rig.Sleep(ctx, rig.Paced(time.Second)) == nil {
			number++
			attempt, cancel := context.WithTimeout(ctx, commandLimit)
			_ = errors.Join(w.use(attempt, fmt.Sprint(churnPrefix, number)), w.deleteAll(attempt)) // errors are normal during a fault
			cancel()
		}
	})
	return w, nil
}

func (w *churnClients) use(ctx context.Context, topic string) error {
	untiered := map[string]*string{"remote.storage.enable": new("false")} // the tieredReader expects its topics to stay
	if _, err := w.admin.CreateTopic(ctx, topicPartitions, replicationFactor, untiered, topic); err != nil {
		return err
	}
	client, err := kgo.NewClient(append(rig.ImpatientOptions(w.cluster.bootstrap()), kgo.ConsumeTopics(topic))...)
	if err != nil {
		return err
	}
	defer client.Close()
	for key := range byte(60) {
		client.Produce(ctx, &kgo.Record{Topic: topic, Key: []byte{key}, Value: make([]byte, 100)}, nil)
	}
	return errors.Join(client.Flush(ctx), client.PollFetches(ctx).Err())
}

// deleteAll succeeds when it finds no topic any more. It leaves a topic that has returned after its deletion.
func (w *churnClients) deleteAll(ctx context.Context) error {
	topics, err := w.admin.ListTopics(ctx)
	for name, t := range topics {
		if !strings.HasPrefix(name, churnPrefix) {
			continue
		}
		err = fmt.Errorf("topic %s still exists; its deletion was confirmed: %v", name, w.deleted[t.ID])
		if !w.deleted[t.ID] {
			_, failed := w.admin.DeleteTopic(ctx, name)
			w.deleted[t.ID] = failed == nil
		}
	}
	return err
}

func (w *churnClients) Failures() error { return nil }

func (w *churnClients) Finish(ctx context.Context) error {
	w.stop()
	if len(w.deleted) == 0 {
		return errors.New("no topic was created and deleted")
	}
	return w.cluster.eventually(ctx, func(ctx context.Context) error {
		return errors.Join(w.deleteAll(ctx), forEach(w.cluster.brokers(), func(n *node) error {
			left, err := filepath.Glob(filepath.Join(n.disks[0].logDir(), churnPrefix+"*"))
			if len(left) > 0 {
				return fmt.Errorf("directories of deleted topics are left: %v", left)
			}
			return err
		}))
	})
}

func (w *churnClients) Summary() string {
	return fmt.Sprint(len(w.deleted), " topics created and deleted")
}
