package configtable

import (
	"millrace/broker/base/config"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/broker/feature/tier/tierconfig"
)

var all = config.NewTable(mirrors.Configs(), queueconfig.Extension(), schemaconfig.Extension(), tierconfig.Extension())

// All returns the configs of the core and of the features.
func All() *config.Table { return all }
