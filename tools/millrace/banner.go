package main

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"millrace/broker"
	"millrace/broker/base/config"
	"millrace/broker/feature/schema/schemas"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/http"
	"millrace/tools/millrace/doctor"
	"millrace/tools/release"
)

// durabilities describes what each durability policy guarantees.
var durabilities = map[string]string{
	"flush":      "records are on disk before they are acknowledged",
	"replicated": "records are in the memory of all in-sync replicas, or on disk if there is only one, before they are acknowledged",
	"async":      "records are acknowledged BEFORE they are on disk; a crash can lose them",
}

// printBanner prints a summary of the started node for the operator: its addresses, storage settings and any limits
// that are too low.
func printBanner(w io.Writer, cfg *config.Broker, r broker.Report) {
	line := func(name, value string) { fmt.Fprintf(w, "  %-11s %s\n", name, value) }
	fmt.Fprintf(w, "millrace %s, node %d, ready in %d ms\n", release.Version(), cfg.NodeID, r.StartMs)
	if r.Cluster != "" {
		line("cluster", r.Cluster)
	}
	for i, l := range r.Listeners {
		line([]string{"listening", ""}[min(i, 1)], l)
	}
	if r.Console != "" {
		line("console", r.Console)
	}
	if r.Password != "" {
		line("login", "from another machine or through a published port: user "+http.VisitorUser+", password "+r.Password)
	}
	if url := r.Ports[schemas.Port]; url != "" {
		line("schemas", url)
	}
	if r.HTTP == "" {
		line("http", "off")
	} else {
		line("http", r.HTTP+" (/metrics /healthz /readyz /debug/pprof/)")
	}
	dirs := make([]string, len(cfg.LogDirs))
	for i, d := range cfg.LogDirs {
		dirs[i] = d
		if abs, err := filepath.Abs(d); err == nil {
			dirs[i] = abs
		}
	}
	line("data", strings.Join(dirs, ", "))
	if url := tierconfig.StoreOf(cfg).URL; url != "" {
		line("store", url+" (`millrace tier status` shows whether it works)")
	}
	line("engine", r.Engine)
	line("writes", r.IO)
	line("cache", r.Cache)
	line("durability", r.Durability+": "+durabilities[r.Durability])
	limits := append(append([]string(nil), r.Limits...), doctor.LimitWarnings(dirs)...)
	for i, l := range limits {
		line([]string{"limits", ""}[min(i, 1)], l)
	}
	for _, l := range cfg.UnauthenticatedListeners() {
		line("WARNING", "other machines can use "+l+" WITHOUT AUTHENTICATION; see `millrace security init`")
	}
}
