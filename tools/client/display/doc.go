// Package display formats values for people, so that the command line and the console show them in the same way.
package display
