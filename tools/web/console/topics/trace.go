package topics

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/queues"
	"millrace/tools/web/console/ui"
)

type tracePage struct {
	Story     queues.Story
	Topic     topic
	Record    *entryRow[queues.Found] // nil if it is deleted
	Events    []shownEvent
	CancelURL string // empty unless the message waits
}

type shownEvent struct {
	queues.Event
	Tone, Clock, RelatedURL string
}

var tones = map[queues.Outlook]string{queues.Neutral: "neutral", queues.Done: "ok", queues.Pending: "warn", queues.Failed: "bad"}

func traceURL(r *kgo.Record) string {
	return fmt.Sprintf("/topics/%s/trace/%d/%d", r.Topic, r.Partition, r.Offset)
}

func showTrace(r *ui.Request, t topic) (ui.Response, error) {
	partition, offset, err := parsePlace(r, t)
	if err != nil {
		return nil, err
	}
	story, err := queues.Trace(r.Context(), r.Client(), t.Name, partition, offset)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return nil, ui.NotFound("Record not found", fmt.Sprintf("Partition %d of topic %s has no record at offset %d.", partition, t.Name, offset))
	} else if err != nil {
		return nil, err
	}
	p := tracePage{Story: story, Topic: t}
	if story.Found != nil {
		decoder := newDecoder(r)
		defer decoder.Close()
		shown := newViewer(decoder).showPreviews(1, func(int) (*kgo.Record, int) { return story.Found.Record, story.Found.ValueBytes })
		p.Record = &entryRow[queues.Found]{shown[0], *story.Found}
	}
	if story.Waits() && t.ViewOf == "" {
		p.CancelURL = fmt.Sprintf("%s/waiting/%d/%d/cancel", t.URL(), partition, story.Delay.Original)
	}
	for _, e := range story.Events {
		shown := shownEvent{Event: e, Tone: tones[e.Outlook]}
		if !e.Time.IsZero() {
			shown.Clock = clock(e.Time)
		}
		if e.Related != nil {
			shown.RelatedURL = traceURL(e.Related)
		}
		p.Events = append(p.Events, shown)
	}
	return ui.Page{
		Title:       fmt.Sprintf("Trace of %s-%d at %d", t.Name, partition, offset),
		Breadcrumbs: append(slices.Clip(breadcrumbs), ui.Link{Label: t.Name, URL: t.URL()}),
		View:        views.View("trace.html"), Data: p,
	}, nil
}
