// Package assets has the web console's style sheet, scripts and icon. lib/README.md lists the third-party files.
package assets

import "embed"

// FS has the files that a browser loads.
//
//go:embed *.css *.js *.svg lib/*.css lib/*.js
var FS embed.FS
