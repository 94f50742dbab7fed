package cluster

import (
	"embed"
	"html/template"
	"time"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/client/health"
	"millrace/tools/client/mirroring"
	"millrace/tools/client/tiering"
	"millrace/tools/web/console/ui"
)

//go:embed templates
var templates embed.FS

var views = ui.NewViews(templates, template.FuncMap{
	"tone":    tone,
	"finding": finding,

	// For the storage.
	"at":       time.UnixMilli,
	"age":      func(ms int64) time.Duration { return max(time.Since(time.UnixMilli(ms)), 0) },
	"hasStore": tiering.HasStore,
	"newest":   tiering.Newest,
	"schedule": tiering.Schedule,

	// For the mirrors.
	"mirrorTone": func(state mirrors.State) string { return mirrorTones[state] },
	"isCopy":     isCopy,
	"state":      mirroring.State,
	"active":     mirroring.IsActive,
	"unknown":    mirroring.LagUnknown,
	"percent":    mirroring.Percent,
	"timeLeft":   mirroring.TimeLeft,
	"size":       mirroring.Partitions,
	"product":    mirroring.Product,
	"others":     mirroring.Others,
	"settings":   mirroring.SettingRows,
})

// Routes returns the pages.
func Routes() []ui.Route {
	reports := &reportCache{entries: map[string]cachedReport{}}
	return []ui.Route{
		{Pattern: "GET /{$}", Handle: home(reports.handle(showOverview))},
		{Pattern: "GET /plots", Handle: clusterPlots},
		{Pattern: "GET /brokers", Handle: reports.handle(listBrokers)},
		{Pattern: "GET /brokers/{id}", Handle: reports.handle(showBroker)},
		{Pattern: "GET /brokers/{id}/plots", Handle: brokerPlots},
		{Pattern: "GET /reassignments", Handle: reports.listReassignments},
		{Pattern: "GET /connect", Handle: showClientSettings},
		{Pattern: "GET /clients", Handle: listClients},
		{Pattern: "POST /clients/close", Handle: closeConnection, Needs: ui.Needs{Cluster: "alter"}},
		{Pattern: "GET /storage", Handle: showStorage},
		{Pattern: "GET /mirrors", Handle: listMirrors},
		{Pattern: "GET /mirrors/{mirror}", Handle: showMirror},
	}
}

// tone returns the tone of the state of a broker, a voter, a disk or a partition.
func tone(state string) string {
	switch state {
	case "up", "online":
		return "ok"
	case "controller", string(health.Moving):
		return "info"
	case "follower":
		return "neutral"
	case "maintenance", "draining", "cordoned", "nearly-full", string(health.UnderReplicated):
		return "warn"
	}
	return "bad"
}
