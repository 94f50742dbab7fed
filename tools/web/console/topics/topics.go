package topics

import (
	"embed"
	"html/template"
	"strings"
	"time"

	"millrace/broker/meta"
	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
	"millrace/tools/client/registry"
	"millrace/tools/web/console/configs"
	"millrace/tools/web/console/ui"
)

//go:embed templates
var templates embed.FS

var views = ui.NewViews(templates, template.FuncMap{
	"until":   time.Until,
	"replace": strings.ReplaceAll,
	"state":   func(f queues.Found) health { return recordStates[f.State] },
})

// Routes returns the section's routes. No topic's name has a tilde.
func Routes() []ui.Route {
	needs := func(operations string) ui.Needs { return ui.Needs{Topic: operations} }
	return []ui.Route{
		{Pattern: "GET /topics", Handle: list},
		{Pattern: "GET /topics/~new", Handle: showCreate},
		{Pattern: "POST /topics/~new", Handle: create, Needs: needs("create")},
		{Pattern: "GET /topics/{topic}", Handle: ofTopic(withAbsentGroups(browse)), Needs: needs("read")},
		{Pattern: "GET /topics/{topic}/records/{partition}/{offset}", Handle: ofTopic(showRecord), Needs: needs("read")},
		{Pattern: "GET /topics/{topic}/records/{partition}/{offset}/{part}", Handle: ofTopic(download), Needs: needs("read")},
		{Pattern: "GET /topics/{topic}/records/{partition}/{offset}/edit", Handle: ofTopic(showEdit), Needs: needs("read")},
		{Pattern: "POST /topics/{topic}/records/{partition}/{offset}/edit", Handle: ofTopic(sendEdited), Needs: needs("read,write")},
		{Pattern: "GET /topics/{topic}/export", Handle: ofTopic(export), Needs: needs("read")},
		{Pattern: "GET /topics/{topic}/tail", Handle: ofTopic(showTail), Needs: needs("read")},
		{Pattern: "GET /topics/{topic}/tail/records", Handle: pollTail, Needs: needs("read")},
		{Pattern: "GET /topics/{topic}/produce", Handle: ofTopic(showProduce), Needs: needs("write")},
		{Pattern: "POST /topics/{topic}/produce", Handle: ofTopic(produceRecord), Needs: needs("write")},
		{Pattern: "GET /topics/{topic}/waiting", Handle: ofTopic(showWaiting), OwnClient: true, Needs: needs("read")},
		{Pattern: "POST /topics/{topic}/waiting/{partition}/{offset}/cancel",
			Handle: ofTopic(cancelWaiting), OwnClient: true, Needs: needs("delete")},
		{Pattern: "GET /topics/{topic}/lookup", Handle: ofTopic(lookUp), OwnClient: true, Needs: needs("read")},
		{Pattern: "GET /topics/{topic}/trace/{partition}/{offset}", Handle: ofTopic(showTrace), OwnClient: true, Needs: needs("read")},
		{Pattern: "GET /topics/{topic}/dead-letters", Handle: ofTopic(showDeadLetters), OwnClient: true, Needs: needs("read")},
		{Pattern: "POST /topics/{topic}/dead-letters/{partition}/{offset}/redrive", Handle: ofTopic(redriveLetter), Needs: needs("read")},
		{Pattern: "POST /topics/{topic}/dead-letters/{partition}/{offset}/discard", Handle: ofTopic(discardLetter), Needs: needs("read")},
		{Pattern: "GET /topics/{topic}/redrive", Handle: ofTopic(redrive)},
		{Pattern: "POST /topics/{topic}/redrive", Handle: ofTopic(redrive), Needs: needs("write")},
		{Pattern: "GET /topics/{topic}/traffic", Handle: ofTopic(showTraffic)},
		{Pattern: "GET /topics/{topic}/plots", Handle: ofTopic(trafficPlots)},
		{Pattern: "GET /topics/{topic}/queue-plots", Handle: ofTopic(queuePlots)},
		{Pattern: "GET /topics/{topic}/partitions", Handle: ofTopic(showPartitions)},
		{Pattern: "GET /topics/{topic}/groups", Handle: ofTopic(withAbsentGroups(showGroups)), OwnClient: true},
		{Pattern: "GET /topics/{topic}/configs", Handle: ofTopic(withAbsentGroups(editConfigs)), Needs: needs("describe-configs")},
		{Pattern: "POST /topics/{topic}/configs", Handle: ofTopic(editConfigs), Needs: needs("alter-configs")},
		{Pattern: "GET /topics/{topic}/manage", Handle: ofTopic(showManage)},
		{Pattern: "POST /topics/{topic}/add-partitions", Handle: ofTopic(addPartitions), Needs: needs("alter")},
		{Pattern: "POST /topics/{topic}/empty", Handle: ofTopic(emptyTopic), OwnClient: true, Needs: needs("delete")},
		{Pattern: "POST /topics/{topic}/delete", Handle: ofTopic(deleteTopic), Needs: needs("delete")},
	}
}

// topic is the metadata of a topic.
type topic struct {
	admin.Topic
	queues.TopicSettings
	Absent   []queues.AbsentGroup // set by withAbsentGroups
	outdated bool                 // this node is not ready, so the leaders and the ISRs may have changed
}

type partition = admin.Partition

func newTopic(r *ui.Request, t admin.Topic, outdated bool) topic {
	// On a node that is not ready, the question would hold up the page's other requests.
	t.Internal = t.Internal || t.Name == meta.Schemas && (outdated || registry.IsStorage(r.Context(), r.Client(), t.Name))
	return topic{Topic: t, outdated: outdated}
}

func isOutdated(r *ui.Request) bool { return len(r.Caller().Unready()) > 0 }

// addSettings ignores errors, because a page is useful without its badges.
func addSettings(r *ui.Request, topics ...*topic) {
	var names []string
	for _, t := range topics {
		names = append(names, t.Name)
	}
	all, _ := queues.DescribeTopics(r.Context(), r.Client(), names...)
	for _, t := range topics {
		t.TopicSettings = all[t.Name]
	}
}

// absentGroupsTimeout keeps an unavailable coordinator from holding up a page.
const absentGroupsTimeout = 2 * time.Second

// withAbsentGroups has a page warn of the groups that stop the topic's deletion. It ignores errors, as addSettings does.
func withAbsentGroups(handle func(*ui.Request, topic) (ui.Response, error)) func(*ui.Request, topic) (ui.Response, error) {
	return func(r *ui.Request, t topic) (ui.Response, error) {
		if !t.NamesGroups() {
			return handle(r, t)
		}
		client, err := r.Caller().NewClient() // see ui.Route.OwnClient
		if err != nil {
			return nil, err
		}
		t.Absent, _ = t.AbsentGroups(r.Within(absentGroupsTimeout), client, t.Name)
		return handle(r, t)
	}
}

// ofTopic calls handle with the existing topic that the path names.
func ofTopic(handle func(*ui.Request, topic) (ui.Response, error)) func(*ui.Request) (ui.Response, error) {
	return func(r *ui.Request) (ui.Response, error) {
		t, err := findTopic(r, r.PathValue("topic"))
		if err != nil {
			return nil, err
		}
		return handle(r, t)
	}
}

func findTopic(r *ui.Request, name string) (topic, error) {
	found, err := admin.FindTopic(r.Context(), admin.RetryingSeed(r.Client()), name)
	if admin.IsMissingTopic(err) {
		return topic{}, ui.NotFound("Topic not found", "There is no topic "+name+". It may have been deleted.")
	}
	if err != nil {
		return topic{}, err
	}
	t := newTopic(r, found, isOutdated(r))
	addSettings(r, &t)
	return t, nil
}

// URL returns the path of the topic's first page.
func (t topic) URL() string { return "/topics/" + t.Name }

// health is the argument of a badge.
type health struct{ Tone, Text string }

var (
	healthy         = health{"ok", "Healthy"}
	underReplicated = health{"warn", "Under-replicated"}
	offline         = health{"bad", "Offline"}
	unknownHealth   = health{"neutral", "Unknown"}
)

func (t topic) healthOf(partitions ...partition) health {
	if t.outdated {
		return unknownHealth
	}
	h := healthy
	for _, p := range partitions {
		if p.Leader < 0 {
			return offline
		}
		if len(p.ISR) < len(p.Replicas) {
			h = underReplicated
		}
	}
	return h
}

// Health returns that of the worst partition.
func (t topic) Health() health { return t.healthOf(t.Partitions...) }

// Tabs returns the topic's pages.
func (t topic) Tabs() (tabs []ui.Link) {
	add := func(label, path string, shown bool) {
		if shown {
			tabs = append(tabs, ui.Link{Label: label, URL: t.URL() + path})
		}
	}
	add("Records", "", true)
	add("Live tail", "/tail", true)
	add("Look-up", "/lookup", true)
	add("Waiting", "/waiting", t.MayHaveWaiting())
	add("Dead letters", "/dead-letters", t.DeadLetters)
	add("Redrive", "/redrive", t.DeadLetters)
	add("Produce", "/produce", t.TakesRecords())
	add("Traffic", "/traffic", t.ViewOf == "") // reads of a view count for its source
	add("Partitions", "/partitions", true)
	add("Groups", "/groups", true)
	add("Configs", "/configs", true)
	add("Manage", "/manage", true)
	return tabs
}

// tab is the dot of a topic's page.
type tab struct {
	Topic topic
	Label string
	Data  any
}

var breadcrumbs = []ui.Link{{Label: "Topics", URL: "/topics"}}

func (t topic) page(label, view string, status int, data any) ui.Page {
	return ui.Page{Title: t.Name + " · " + label, Breadcrumbs: breadcrumbs, View: views.View(view), Status: status, Data: tab{t, label, data}}
}

func editConfigs(r *ui.Request, t topic) (ui.Response, error) {
	return configs.Edit(r, admin.Scope{Topic: t.Name}, func(table template.HTML) ui.Page { return t.page("Configs", "configs", 0, table) })
}
