// Package release holds the version. The packages, the image and the chart take it from the same file.
package release

import (
	_ "embed"
	"runtime/debug"
	"strings"
)

//go:embed VERSION
var file string

// Version returns the version of this build. Many commits share one that ends in -dev, so that gets the commit, if it is known.
func Version() string {
	version := strings.TrimSpace(file)
	if info, ok := debug.ReadBuildInfo(); ok && strings.HasSuffix(version, "-dev") {
		for _, s := range info.Settings {
			switch {
			case s.Key == "vcs.revision":
				version += "+" + s.Value[:min(12, len(s.Value))]
			case s.Key == "vcs.modified" && s.Value == "true":
				version += ".changed"
			}
		}
	}
	return version
}
