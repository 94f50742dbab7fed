package controller_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/cluster/controller"
	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/net/server"
)

func TestChangesAreLoggedWithoutBrokerConfigValues(t *testing.T) {
	var out strings.Builder
	store, log := metatest.Open(t, nil)
	c := controller.New(store, controller.Options{Logger: slog.New(slog.NewTextHandler(&out, nil))})
	t.Cleanup(c.Close)
	b := &bench{c, t, store, log}
	b.createVersion(7, true, topic("validated", 1, 1))
	b.create(topic("orders", 1, 1))
	b.alter(meta.TopicResource, "orders", "retention.ms", "1000")
	b.alter(meta.BrokerResource, "", "log.retention.ms", "987654321")
	b.alter(meta.BrokerResource, "1", "sasl.kerberos.min.time.before.relogin", "987654321")
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Version, req.TopicNames = 5, []string{"orders"}
	c.DeleteTopics(server.Client{}, req)
	for text, want := range map[string]bool{
		`"topics created" count=1 topics=[orders]`:                                            true,
		"topic=orders key=retention.ms value=1000":                                            true,
		"key=log.retention.ms":                                                                true,
		`"topics deleted" count=1 topics=[orders]`:                                            true,
		`no effect in the running broker" broker=1 key=sasl.kerberos.min.time.before.relogin`: true,
		`no effect in the running broker" broker="" key=log.retention.ms`:                     false,
		"987654321": false,
		"validated": false,
	} {
		if strings.Contains(out.String(), text) != want {
			t.Errorf("%s in the log: want %v, have\n%s", text, want, out.String())
		}
	}
}
