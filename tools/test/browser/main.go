// Command browser uses the web console in headless Chromium, against three nodes. It first does an operator's tasks
// without authentication, and then restarts the cluster with logins and ACLs. A script error or a violation of the content
// security policy on any page fails the run. After a failure it keeps a screenshot and the nodes' logs.
//
// It is a module of its own, so that the broker's module does not depend on chromedp.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/program"
	"millrace/tools/test/rig"
)

type options struct{ binary, chromium, only, screenshots string }

func main() { program.Main("browser", parse, run) }

func parse(args []string) (o options, err error) {
	flags := flag.NewFlagSet("browser", flag.ContinueOnError)
	flags.StringVar(&o.binary, "binary", "bin/millrace", "the program under test")
	flags.StringVar(&o.chromium, "chromium", "chromium", "the browser")
	flags.StringVar(&o.only, "only", "", "run only the steps with this `text` in their names, such as million; most need earlier ones")
	flags.StringVar(&o.screenshots, "screenshots", "", "save pictures of the record browser and of a queue in both themes in this `directory`")
	err = flags.Parse(args)
	return o, err
}

// test is the state that the steps share. Each step builds on the previous ones.
type test struct {
	binary      string
	dir         string
	screenshots string // a directory, or empty
	registry    string // the address of the last node's schema registry
	cluster     *rig.Cluster
	client      *kgo.Client // checks what the console claims
	admin       *kadm.Client
}

var steps = []struct {
	name string
	run  func(*test, *tab) error
}{
	{"create a topic", (*test).createTopic},
	{"produce a record and find it on another node", (*test).produceAndFind},
	{"show scripts in records and names as text", (*test).showScriptsAsText},
	{"watch the lag of a group fall", (*test).watchLagFall},
	{"reset the offsets of a group", (*test).resetOffsets},
	{"delay, cancel, trace and redrive messages", (*test).useQueue},
	{"create, change and purge a queue", (*test).manageQueue},
	{"see the workers, plots and reasons of a queue", (*test).watchWorkers},
	{"find a connection and close it", (*test).closeConnection},
	{"find one of a million Avro records, and edit it", (*test).findAndEditOrder},
	{"open every kind of page", (*test).openEveryPage},
	{"refuse the requests of another site", (*test).refuseOtherSite},
	{"report a killed broker", (*test).reportKilledBroker},
	{"log in to a secured cluster", (*test).logIn},
	{"refuse the changes of a read-only user", (*test).refuseReadOnlyUser},
	{"open every kind of page as that user", (*test).openEveryPage},
	{"log out", (*test).logOut},
}

func run(ctx context.Context, o options) (err error) {
	t := &test{binary: o.binary, screenshots: o.screenshots}
	if t.dir, err = os.MkdirTemp("", "millrace-browser"); err != nil {
		return err
	}
	t.cluster, err = rig.NewCluster(o.binary, t.dir, 3, []string{
		"log.slab.bytes=32MiB", "log.journal.file.bytes=2MiB", "offsets.topic.num.partitions=3", "group.initial.rebalance.delay.ms=0",
	})
	if err != nil {
		return err
	}
	defer func() {
		_ = t.cluster.Kill() // the result of the test does not depend on it
		for i := range t.cluster.Nodes {
			os.RemoveAll(t.cluster.Data(i))
		}
		if err == nil {
			err = os.RemoveAll(t.dir)
		} else {
			err = fmt.Errorf("%w\nsee %s", err, t.dir)
		}
	}()
	for _, n := range t.cluster.Nodes {
		t.registry = ""
		if err := rig.FindPorts(&t.registry); err != nil {
			return err
		}
		n.Set("schema.registry.listener=" + t.registry)
	}
	if err := t.cluster.Start(ctx); err != nil {
		return err
	}
	if t.client, err = kgo.NewClient(rig.ClientOptions(t.cluster.Bootstrap())...); err != nil {
		return err
	}
	defer t.client.Close()
	t.admin = kadm.NewClient(t.client)
	browser, err := startBrowser(ctx, o.chromium)
	if err != nil {
		return err
	}
	defer browser.close()
	if err := browser.checkPolicy(t.url(1, "/")); err != nil {
		return fmt.Errorf("check the content security policy: %w", err)
	}
	for _, step := range steps {
		if !strings.Contains(step.name, o.only) {
			continue
		}
		started := time.Now()
		tab, cancel := browser.tab()
		err := errors.Join(step.run(t, tab), tab.err, browser.complaints())
		cancel()
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, errors.Join(err, screenshot(browser.ctx, filepath.Join(t.dir, "failure.png"))))
		}
		fmt.Printf("ok  %-50s %5.1f s\n", step.name, time.Since(started).Seconds())
	}
	return nil
}

// photograph saves the page in both themes, if that was asked for.
func (t *test) photograph(b *tab, name string) {
	if t.screenshots == "" {
		return
	}
	for _, theme := range []string{"dark", "light"} {
		evaluate[bool](b, fmt.Sprintf(`document.documentElement.dataset.theme = %q, document.dispatchEvent(new Event("themechange"))`, theme))
		if b.err == nil {
			b.err = errors.Join(os.MkdirAll(t.screenshots, 0o755), screenshot(b.ctx, filepath.Join(t.screenshots, name+"-"+theme+".png")))
		}
	}
}

// url returns the address of a page of the node with an ID.
func (t *test) url(node int, path string) string {
	return "http://" + t.cluster.Nodes[node-1].HTTP + path
}
