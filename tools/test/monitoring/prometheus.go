package monitoring

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"millrace/bench/load/launch"
	"millrace/tools/test/rig"
)

// prometheus is a running Prometheus server.
type prometheus struct {
	*launch.Process
	addr string
}

// startPrometheus starts a server with the example configuration, changed to scrape the nodes each second.
func startPrometheus(dir string, all []*rig.Broker) (*prometheus, error) {
	p := new(prometheus)
	config, err := os.ReadFile(filepath.Join(filesDir, "prometheus.yml"))
	if err := errors.Join(err, os.CopyFS(dir, os.DirFS(filesDir)), rig.FindPorts(&p.addr)); err != nil {
		return nil, err
	}
	var targets []string
	for _, n := range all {
		targets = append(targets, n.HTTP)
	}
	config = regexp.MustCompile(`targets: \[.*\]`).ReplaceAll(config, []byte("targets: ["+strings.Join(targets, ", ")+"]"))
	config = bytes.ReplaceAll(config, []byte("interval: 15s"), []byte("interval: 1s"))
	path := filepath.Join(dir, "prometheus.yml")
	if err := os.WriteFile(path, config, 0o644); err != nil {
		return nil, err
	}
	p.Process = launch.NewProcess("prometheus", dir+".log",
		"prometheus", "--config.file", path, "--storage.tsdb.path", filepath.Join(dir, "data"), "--web.listen-address", p.addr)
	return p, p.Start()
}

// sample is one series of the result of an instant query.
type sample struct {
	Metric map[string]string
	Value  [2]any // the time, and the value as a string
}

func (p *prometheus) query(ctx context.Context, query string) ([]sample, error) {
	body, err := rig.Get(ctx, "http://"+p.addr+"/api/v1/query?query="+url.QueryEscape(query))
	if err != nil {
		return nil, err
	}
	var resp struct{ Data struct{ Result []sample } }
	err = json.Unmarshal(body, &resp)
	return resp.Data.Result, err
}

// wantData fails unless the query returns a number.
func (p *prometheus) wantData(ctx context.Context, query string) error {
	samples, err := p.query(ctx, query)
	if err != nil {
		return err
	}
	for _, s := range samples {
		if s.Value[1] != "NaN" {
			return nil
		}
	}
	return fmt.Errorf("no data for %s", query)
}

// promtool runs that program in filesDir.
func promtool(ctx context.Context, input []byte, args ...string) error {
	cmd := exec.CommandContext(ctx, "promtool", args...)
	cmd.Dir, cmd.Stdin = filesDir, bytes.NewReader(input)
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, output)
	}
	return nil
}
