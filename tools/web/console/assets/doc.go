// Package assets has the web console's style sheet, scripts and icon. lib/README.md lists the third-party files.
package assets
