package topics

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/tools/client/admin"
	"millrace/tools/client/display"
	"millrace/tools/client/queues"
	"millrace/tools/web/console/ui"
)

func showCreate(*ui.Request) (ui.Response, error) { return createPage(ui.NewForm()), nil }

func createPage(form *ui.Form) ui.Page {
	return ui.Page{Title: "Create a topic", Breadcrumbs: breadcrumbs, View: views.View("create.html"), Data: form, Status: form.Status()}
}

// refusedFields says below which field the broker's message belongs.
var refusedFields = map[error]string{
	kerr.TopicAlreadyExists:       "topic",
	kerr.InvalidTopicException:    "topic",
	kerr.InvalidPartitions:        "partitions",
	kerr.InvalidReplicationFactor: "replicas",
	kerr.InvalidConfig:            "configs",
}

func create(r *ui.Request) (ui.Response, error) {
	form := r.Submitted()
	t := admin.NewTopic{
		Name:       strings.TrimSpace(form.Get("topic")),
		Partitions: int32(positive(form, "partitions", 31, admin.BrokerDefault)),
		Replicas:   int16(positive(form, "replicas", 15, admin.BrokerDefault)),
		Configs:    append(parseSettings(form).Configs(), form.Lines("configs")...),
	}
	if t.Name == "" {
		form.Fail("topic", "Enter a name.")
	} else if _, err := (admin.Scope{Topic: t.Name}).ParseChanges(t.Configs, nil); err != nil {
		form.Fail("configs", ui.Sentence(err))
	}
	if !form.Valid() {
		return createPage(form), nil
	}
	partitions, replicas, err := r.Manage().CreateTopic(r.Context(), t, false)
	if code, ok := errors.AsType[*kerr.Error](err); ok && refusedFields[code] != "" && (code != kerr.InvalidConfig || parseSettings(form).Configs() == nil) {
		form.Fail(refusedFields[code], ui.Sentence(errors.Unwrap(err)))
	} else {
		form.Refusal = r.Explain(err)
	}
	if err != nil {
		return createPage(form), nil
	}
	flash := "Created topic " + t.Name + "."
	if partitions > 0 { // only for a user who may describe the configs
		flash = fmt.Sprintf("Created topic %s with %s and %s.", t.Name, display.Plural(partitions, "partition"), display.Plural(replicas, "replica"))
	}
	return ui.Redirect{URL: "/topics/" + t.Name, Flash: flash}, nil
}

func parseSettings(form *ui.Form) queues.TopicSettings {
	s := queues.TopicSettings{
		IndexHeader: strings.TrimSpace(form.Get("index_header")), DeadLetters: form.Get("dead_letters") != "",
		ViewOf: strings.TrimSpace(form.Get("view_of")), Filter: strings.TrimSpace(form.Get("filter")),
	}
	for _, name := range queues.FeatureNames {
		if form.Get(name) != "" {
			s.Features = append(s.Features, name)
		}
	}
	return s
}

// positive returns the number in a field, or fallback if the field is empty or invalid.
func positive(form *ui.Form, field string, bits, fallback int) int {
	text := strings.TrimSpace(form.Get(field))
	n, err := strconv.ParseUint(text, 10, bits)
	if err == nil && n > 0 {
		return int(n)
	}
	if text != "" {
		form.Fail(field, fmt.Sprintf("Enter a whole number from 1 to %d.", 1<<bits-1))
	}
	return fallback
}
