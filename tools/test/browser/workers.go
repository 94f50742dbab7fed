package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os/exec"
	"regexp"

	"github.com/twmb/franz-go/pkg/kgo"
)

const workQueue = "thumbnails"

// httpWorker is a client of the HTTP API with an address of its own.
type httpWorker struct {
	client *http.Client
	url    string // of the queue
}

func (t *test) httpWorker(node int, from string) httpWorker {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	return httpWorker{&http.Client{Transport: &http.Transport{DialContext: dialer.DialContext}}, t.url(node, "/v1/queues/"+workQueue)}
}

// call returns the receipts in the response.
func (w httpWorker) call(ctx context.Context, operation string) (receipts []string, _ error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, w.url+"/"+operation, nil)
	if err != nil {
		return nil, err
	}
	resp, err := w.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var answer struct{ Jobs []struct{ Receipt string } }
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil || resp.StatusCode != http.StatusOK {
		return nil, errors.Join(fmt.Errorf("%s: status %d", operation, resp.StatusCode), err)
	}
	for _, job := range answer.Jobs {
		receipts = append(receipts, job.Receipt)
	}
	return receipts, nil
}

// take sends n jobs, and locks them.
func (t *test) take(ctx context.Context, w httpWorker, n int) (receipts []string, err error) {
	for len(receipts) < n && err == nil {
		var received []string
		if err = t.sendJob(ctx, fmt.Sprintf("photo-%d.png", len(receipts))); err == nil {
			received, err = w.call(ctx, "receive?wait=30")
		}
		receipts = append(receipts, received...)
	}
	return receipts, err
}

func (t *test) sendJob(ctx context.Context, value string) error {
	return t.client.ProduceSync(ctx, &kgo.Record{Topic: workQueue, Value: []byte(value)}).FirstErr()
}

func (t *test) command(ctx context.Context, args ...string) error {
	output, err := exec.CommandContext(ctx, t.binary, append([]string{"--brokers", t.cluster.Nodes[0].Addr}, args...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("millrace %q: %w: %s", args, err, output)
	}
	return nil
}

func (t *test) watchWorkers(b *tab) error {
	if err := t.command(b.ctx, "queue", "create", workQueue, "--partitions", "3", "--attempts", "3", "--lock", "1m"); err != nil {
		return err
	}
	b.open(t.url(2, "/queues/"+workQueue+"?period=5m"))
	b.see("#workers", "No workers")
	busy := t.httpWorker(1, "127.0.0.2")
	if err := t.failJobs(b.ctx, busy); err != nil {
		return err
	}
	if _, err := t.take(b.ctx, busy, 4); err != nil {
		return err
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(t.cluster.Nodes[0].Addr), kgo.ClientID("<b>resizer</b>"), kgo.ShareGroup(workQueue), kgo.ConsumeTopics(workQueue))
	if err != nil {
		return err
	}
	defer consumer.Close()
	if err := errors.Join(t.sendJob(b.ctx, "held.png"), consumer.PollFetches(b.ctx).Err()); err != nil {
		return err
	}
	polling, stop := context.WithCancel(b.ctx)
	defer stop()
	go func() { _, _ = t.httpWorker(3, "127.0.0.3").call(polling, "receive?wait=60") }() // the page shows whether it waits

	for _, row := range []string{`127\.0\.0\.2\s+millrace-http\s+4\s`, `127\.0\.0\.3\s+millrace-http\s+0\s`, `<b>resizer</b>\s+1\s`, `millrace\s+0\s`} {
		b.await("#workers", "a row with "+row, regexp.MustCompile(row).MatchString)
	}
	b.await("#plots .plot-legend", "5 locked jobs and a rate", regexp.MustCompile(`(?s)Locked\s*5\D.*Delivered\s*0\.\d`).MatchString)
	t.photograph(b, "queue")
	evaluate[bool](b, `document.querySelector("#workers").scrollIntoView(), true`)
	t.photograph(b, "workers")

	b.submit("#dead-letters", 200)
	b.see("#letters", "<script>window.attacked = 1</script> is no image")
	b.see("#letters", "exit status 3: Traceback")
	b.click("#letters tr:nth-child(2) summary")
	b.click("#letters tr:nth-child(4) summary")
	b.see("#letters pre", "line 12, in resize")
	t.photograph(b, "dead-letters")
	return checkNoMarkup(b)
}

// failJobs makes one dead letter with `queue work`, and one with the HTTP API.
func (t *test) failJobs(ctx context.Context, w httpWorker) error {
	const script = `printf 'Traceback (most recent call last):\n  File "resize.py", line 12, in resize\n    image = Image.open(path)\n` +
		`OSError: cannot identify image file %s\n' $(cat) >&2; exit 3`
	if err := errors.Join(t.sendJob(ctx, "broken.png"), t.command(ctx, "queue", "work", workQueue, "--count", "3", "--", "sh", "-c", script)); err != nil {
		return err
	}
	receipts, err := t.take(ctx, w, 1)
	if err == nil {
		_, err = w.call(ctx, "reject?"+url.Values{"receipt": receipts, "reason": {"<script>window.attacked = 1</script> is no image"}}.Encode())
	}
	return err
}
