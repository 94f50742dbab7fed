package transactions

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/client/admin"
	"millrace/tools/web/console/ui"
)

type hanging = kadm.DescribedProducer

var hangingTable = ui.Table[hanging]{
	Columns: ui.Columns[hanging]{
		"topic":     func(h hanging) any { return h.Topic },
		"partition": func(h hanging) any { return h.Partition },
		"offset":    func(h hanging) any { return h.CurrentTxnStartOffset },
		"producer":  func(h hanging) any { return h.ProducerID },
		"epoch":     func(h hanging) any { return h.ProducerEpoch },
		"idle":      func(h hanging) any { return since(h.LastTimestamp) },
	},
}

// listHanging looks in one topic, or in all. The latter needs the right to read each topic that the caller can see.
func listHanging(r *ui.Request) (_ ui.Response, err error) {
	p := listPage[hanging]{Tabs: tabs, Tab: "Hanging", Form: ui.NewForm("topic", r.FormValue("topic"))}
	var partitions kadm.TopicsSet
	if name := p.Form.Get("topic"); name != "" {
		partitions, err = partitionsOf(r, name)
	}
	if err == nil {
		p.Rows, err = r.Manage().Hanging(r.Context(), partitions)
	}
	p.Form.Refusal = r.Explain(err)
	p.Rows, p.List = hangingTable.Page(r, p.Rows)
	return ui.Page{Title: "Hanging transactions", View: views.View("hanging.html"), Data: p, Status: p.Form.Status()}, nil
}

func partitionsOf(r *ui.Request, topic string) (kadm.TopicsSet, error) {
	t, err := admin.FindTopic(r.Context(), r.Client(), topic)
	var all kadm.TopicsSet
	all.Add(topic, t.Indexes()...)
	return all, err
}

func abortHanging(r *ui.Request) (ui.Response, error) {
	partition, partitionErr := strconv.ParseUint(r.FormValue("partition"), 10, 31)
	offset, offsetErr := strconv.ParseInt(r.FormValue("offset"), 10, 64)
	if cmp.Or(partitionErr, offsetErr) != nil {
		return nil, ui.Invalid("The request names no partition or offset.")
	}
	chosen := kadm.DescribedProducer{Topic: r.FormValue("topic"), Partition: int32(partition), CurrentTxnStartOffset: offset}
	aborted, err := r.Manage().AbortHanging(r.Context(), []kadm.DescribedProducer{chosen})
	if err != nil {
		return nil, err
	}
	done := ui.Redirect{URL: "/transactions/hanging", Flash: "That transaction is no longer hanging. Nothing was changed."}
	if len(aborted) > 0 {
		done.Flash = fmt.Sprintf("Aborted the transaction at offset %d of %s-%d.", offset, chosen.Topic, partition)
	}
	return done, nil
}
