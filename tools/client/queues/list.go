package queues

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/config"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

const (
	// countTimeout bounds the counting of one queue. Its figures are unknown after that.
	countTimeout = 5 * time.Second
	// countsAtOnce is the number of dead-letter topics that List counts at the same time.
	countsAtOnce = 8
)

// Summary is a queue with its figures.
type Summary struct {
	Name string `json:"name"`
	Figures
	Dead display.Optional `json:"dead"`
}

// Names returns the sorted names of the queues whose topic's configs the caller may read.
func Names(ctx context.Context, client *kgo.Client) ([]string, error) {
	topics, err := admin.Topics(ctx, admin.RetryingSeed(client))
	if err != nil {
		return nil, err
	}
	names := admin.TopicNames(topics)
	groups, err := admin.TopicConfig(ctx, admin.RetryingSeed(client), consumedConfig, names)
	return slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(config.ListItems(groups[name]), name) }), err
}

// List returns the figures of queues that Names has returned. Those that cannot be read before ctx ends are unknown.
func List(ctx context.Context, client *kgo.Client, names []string) []Summary {
	all := make([]Summary, len(names))
	subscriptions, groups := make([]Subscription, len(names)), make([]admin.ConfigQuery, len(names))
	for i, name := range names {
		all[i] = Summary{name, unknownFigures, display.None}
		subscriptions[i], groups[i] = Subscription{name, name}, ofGroup(name, letterTopicConfig)
	}
	var counting sync.WaitGroup
	counting.Go(func() {
		counted, _ := CountAll(ctx, client, subscriptions)
		for i, jobs := range counted {
			all[i].Figures = jobs.figures()
		}
	})
	configs, _, _ := readConfigs(ctx, client, groups...)
	slots := make(chan struct{}, countsAtOnce)
	for i, c := range configs {
		slots <- struct{}{}
		counting.Go(func() {
			all[i].Dead = countLetters(ctx, client, c.text(letterTopicConfig))
			<-slots
		})
	}
	counting.Wait()
	return all
}
