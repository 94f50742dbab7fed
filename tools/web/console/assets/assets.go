package assets

import "embed"

// FS has the files that a browser loads.
//
//go:embed *.css *.js *.svg lib/*.css lib/*.js
var FS embed.FS
