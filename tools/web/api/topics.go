package api

import (
	"cmp"
	"math"
	"net/http"
	"slices"
	"time"

	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
	"millrace/tools/client/registry"
)

// offsetsTime is how long the description of a topic waits for leaders. Their offsets are null after it.
const offsetsTime = 3 * time.Second

type topicSummary struct {
	Name       string `json:"name"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	Internal   bool   `json:"internal"`
}

type topicList struct {
	Topics []topicSummary `json:"topics"`
	Next   string         `json:"next,omitempty"`
}

func (a *api) listTopics(r *request) (any, error) {
	listing, internal := r.listing(), r.choice("internal", "false", "true") == 1
	client, err := r.sharedClient()
	if err != nil {
		return nil, err
	}
	topics, err := admin.Topics(r.ctx, admin.Seed(client))
	registry.MarkStorage(r.ctx, client, topics)
	topics = slices.DeleteFunc(topics, func(t admin.Topic) bool { return len(t.Partitions) == 0 || t.Internal && !internal })
	topics, next := page(listing, topics, func(t admin.Topic) string { return t.Name })
	list := topicList{[]topicSummary{}, next}
	for _, t := range topics {
		list.Topics = append(list.Topics, topicSummary{t.Name, len(t.Partitions), t.Replicas(), t.Internal})
	}
	return list, err
}

type topicInfo struct {
	Name     string `json:"name"`
	Internal bool   `json:"internal"`
	queues.TopicSettings
	Partitions []admin.PartitionState `json:"partitions"`
}

func (a *api) topic(r *request) (any, error) {
	name := r.name("topic")
	client, err := r.sharedClient()
	if err != nil {
		return nil, err
	}
	t, err := admin.FindTopic(r.ctx, admin.Seed(client), name)
	if err != nil {
		return nil, err
	}
	partitions := pageOf(&r.parameters, admin.New(client, timeout).PartitionStates(r.ctx, t, offsetsTime))
	settings, err := queues.DescribeTopics(r.ctx, client, name)
	return topicInfo{name, t.Internal || registry.IsStorage(r.ctx, client, name), settings[name], partitions}, cmp.Or(r.invalid, err)
}

type newTopic struct {
	Name       string            `json:"name"`
	Partitions *int32            `json:"partitions"`
	Replicas   *int16            `json:"replicas"`
	Configs    map[string]string `json:"configs"`
}

func (a *api) createTopic(r *request) (any, error) {
	var body newTopic
	a.readDocument(r, &body)
	t := admin.NewTopic{
		Name:       r.checkText("name", body.Name),
		Partitions: *cmp.Or(body.Partitions, new(int32(admin.BrokerDefault))),
		Replicas:   *cmp.Or(body.Replicas, new(int16(admin.BrokerDefault))),
	}
	for name, value := range body.Configs {
		if len(name)+len(value) > math.MaxInt16 {
			r.refuse("the config %.40q is too long", name)
		}
		t.Configs = append(t.Configs, name+"="+value)
	}
	if t.Name == "" {
		r.refuse("the topic has no name")
	} else if _, err := (admin.Scope{Topic: t.Name}).ParseChanges(t.Configs, nil); err != nil {
		r.refuse("%v", err)
	}
	client, err := r.sharedClient()
	if err != nil {
		return nil, err
	}
	partitions, replicas, err := admin.New(client, timeout).CreateTopic(r.ctx, t, false)
	if err != nil {
		return nil, err
	}
	r.status = http.StatusCreated
	r.w.Header().Set("Location", "/v1/topics/"+t.Name)
	return topicSummary{Name: t.Name, Partitions: int(partitions), Replicas: int(replicas)}, nil
}

func (a *api) deleteTopic(r *request) (any, error) {
	client, scope, err := r.scope()
	if err != nil {
		return nil, err
	}
	return r.noContent(client.DeleteTopics(r.ctx, scope.Topic))
}
