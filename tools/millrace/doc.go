// Command millrace is the broker and its offline tools. The subcommand serve runs a node, local-cluster runs three,
// dump prints the files of a log dir, verify checks them for corruption, and doctor checks the machine. The subcommands
// that talk to a running broker are in package cli. A node gets its console and HTTP API from tools/web.
//
// This package handles only what belongs to the process: flags, signals, logging, resource limits and, through package
// service, systemd. The broker itself is package broker, which tests start in-process.
package main
