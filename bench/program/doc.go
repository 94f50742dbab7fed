// Package program provides the common entry point of the test and benchmark commands. Only their main functions call
// it.
package program
