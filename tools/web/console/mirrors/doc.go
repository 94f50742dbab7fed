// Package mirrors has the console's pages for mirrors. They change nothing, and show the commands that do. Text that may come
// from a mirror's source goes through the template function visible.
package mirrors
