// Package report presents the results of tools/millrace/bench/suite side by side: as tables for a terminal, and as one HTML file with
// plots. The file contains its scripts and styles, and loads nothing.
//
// Results may come from a file or from a foreign cluster, so every text in them is escaped.
package report
