package topics

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"millrace/broker/feature/queue/selector"
	"millrace/tools/client/content"
	"millrace/tools/client/display"
	"millrace/tools/client/records"
	"millrace/tools/web/console/ui"
)

const maxSearchBytes = 1000

// filter has the fields that the browser, the live tail and the download have in common.
type filter struct {
	Form  *ui.Form
	Fault *excerpt // the selector, with a mark at its error

	where *selector.Selector // may be nil
}

func parseFilter(form *ui.Form) filter {
	f := filter{Form: form}
	if len(form.Get("q")) > maxSearchBytes {
		form.Fail("q", fmt.Sprintf("Enter at most %d bytes.", maxSearchBytes))
	}
	text := form.Get("where")
	if strings.TrimSpace(text) == "" {
		return f
	}
	var err error
	if f.where, err = selector.Parse(text); err != nil {
		form.Fail("where", ui.Sentence(err))
	}
	if fault, ok := errors.AsType[*selector.Error](err); ok {
		f.Fault = new(markAt(text, fault.Position))
	}
	return f
}

// markAt marks a character, counted from 1, or the end of the text.
func markAt(text string, position int) excerpt {
	all := []rune(text + " ")
	at := max(min(position, len(all))-1, 0)
	part := func(class string, of []rune) piece { return piece{class, display.Visible(string(of))} }
	return excerpt{Bytes: len(text), Pieces: []piece{part("", all[:at]), part("match", all[at:at+1]), part("", all[at+1:])}}
}

// Active reports whether the filter may leave out records.
func (f filter) Active() bool { return f.where != nil || f.Form.Get("q") != "" }

// Hint returns the likely reasons why the selector has matched nothing, or "".
func (f filter) Hint() string {
	if f.where == nil {
		return ""
	}
	return cmp.Or(content.HeaderHint(f.where), "In a filter, upper and lower case differ, and a field that a record lacks is NULL.")
}

// query returns the Query for all partitions.
func (f filter) query(topic string, d *content.Decoder) records.Query {
	q := records.Query{Topic: topic, Uncommitted: f.Form.Get("uncommitted") != ""}
	if f.Active() {
		q.Filter = d.NewFilter(f.Form.Get("q"), f.where)
	}
	return q
}

// parsePartitions returns nil for all. It leaves out the offline partitions, which would keep the others from being shown.
func parsePartitions(form *ui.Form, t topic) (chosen []int32) {
	if p, ok := parsePartition(form, len(t.Partitions)); ok {
		return []int32{p}
	}
	if t.Health() == offline {
		for _, p := range t.Partitions {
			if p.Leader >= 0 {
				chosen = append(chosen, p.Partition)
			}
		}
	}
	return chosen
}
