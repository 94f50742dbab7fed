// Package consoletest requests the console's pages from a broker inside a test's process, without HTTP or a browser.
// Its own tests are those of the pages.
package consoletest
