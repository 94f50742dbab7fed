package monitoring

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"

	"millrace/segment/space"
	"millrace/tools/test/rig"
)

// checkMetrics lints what the nodes export.
func checkMetrics(ctx context.Context, all []*rig.Broker) error {
	for _, n := range all {
		for _, path := range []string{"/metrics", "/metrics/partitions"} {
			text, err := rig.Get(ctx, "http://"+n.HTTP+path)
			if err == nil {
				err = promtool(ctx, text, "check", "metrics")
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// checkDashboard runs the queries of the dashboard's variables and panels.
func (p *prometheus) checkDashboard(ctx context.Context) error {
	text, err := os.ReadFile(filepath.Join(filesDir, "dashboard.json"))
	if err != nil {
		return err
	}
	var dashboard struct {
		Templating struct {
			List []struct{ Type, Query string }
		}
		Panels []struct {
			Type, Title string
			Targets     []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &dashboard); err != nil {
		return err
	}
	var queries []string
	labelValues := regexp.MustCompile(`^label_values\((.*), (\w+)\)$`)
	for _, v := range dashboard.Templating.List {
		if v.Type == "query" {
			queries = append(queries, labelValues.ReplaceAllString(v.Query, `$1 and on ($2) up{$2!=""}`))
		}
	}
	for _, panel := range dashboard.Panels {
		if panel.Type != "row" && len(panel.Targets) == 0 {
			return fmt.Errorf("panel %q has no query", panel.Title)
		}
		for _, t := range panel.Targets {
			queries = append(queries, t.Expr)
		}
	}
	variables := strings.NewReplacer("$cluster", "main", "$instance", ".*", "$__rate_interval", "1m")
	for _, q := range queries {
		if err := p.wantData(ctx, variables.Replace(q)); err != nil {
			return err
		}
	}
	return nil
}

// checkSilent fails if an alert has fired, or is pending now, or if a scrape or a rule fails. dir is on the nodes' disk.
func (p *prometheus) checkSilent(ctx context.Context, dir string) error {
	// The rules that use rates need several samples.
	if err := p.wantData(ctx, `count(count_over_time(up[1h]) >= 10 and up == 1) == 6`); err != nil {
		return err
	}
	var rules struct {
		Data struct {
			Groups []struct {
				Rules []struct{ Name, Health, LastError string }
			}
		}
	}
	body, err := rig.Get(ctx, "http://"+p.addr+"/api/v1/rules")
	if err := errors.Join(err, json.Unmarshal(body, &rules)); err != nil {
		return err
	}
	if len(rules.Data.Groups) == 0 {
		return errors.New("no rules are loaded")
	}
	for _, g := range rules.Data.Groups {
		for _, r := range g.Rules {
			if r.Health != "ok" {
				return fmt.Errorf("rule %s is %s: %s", r.Name, r.Health, r.LastError)
			}
		}
	}
	alerts, err := p.query(ctx, `ALERTS or last_over_time(ALERTS{alertstate="firing"}[1h])`)
	for _, a := range alerts {
		if a.Metric["alertname"] != "MillraceDiskAlmostFull" || !almostFull(dir) {
			err = errors.Join(err, fmt.Errorf("alert %v", a.Metric))
		}
	}
	return err
}

// almostFull reports whether the alert about free space is right on this machine.
func almostFull(dir string) bool {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return false
	}
	total, usable := space.Usage(&fs)
	return usable < total/10
}

// checkRaised fails unless each alert is pending or firing.
func (p *prometheus) checkRaised(ctx context.Context, alerts ...string) (err error) {
	for _, name := range alerts {
		err = errors.Join(err, p.wantData(ctx, fmt.Sprintf(`ALERTS{alertname=%q}`, name)))
	}
	return err
}
