package main

import (
	"errors"
	"net"
	"path"
	"regexp"
	"slices"
	"strings"
)

// This file understands the health checks of compose files that were written for Kafka's container images.
//
// Such a check calls a shell, nc or one of Kafka's tools. Millrace's image has none of them, and a service that depends on
// a healthy broker would never start. So the image has links with their names to the program (tools/release/packages/imageroot.sh),
// which finds the address that the check asks about, and tests that address itself.
//
// Nothing is executed. A command that changes something, or whose output is examined, is refused, so that no script
// believes that it has created a topic.

// errUnknownCheck is the error for a command that is not a known health check.
var errUnknownCheck = errors.New("this image has no shell and none of Kafka's tools, and imitates them only for common health checks; " +
	`as a health check, use ["CMD", "millrace", "ready"]`)

// healthCheck is one test of a health check.
type healthCheck struct {
	Address string // HOST:PORT, which must accept a connection
	// Ready means that a broker must serve requests there.
	Ready bool
}

// kafkaTools maps each tool to the arguments of which it needs one to be a health check.
var kafkaTools = map[string][]string{
	"kafka-topics":              {"--list", "--describe"},
	"kafka-broker-api-versions": {"--bootstrap-server"},
	"kafka-cluster":             {"cluster-id"},
	"kafka-metadata-quorum":     {"describe"},
	"cub":                       {"kafka-ready"},
}

var (
	shells       = []string{"sh", "bash"}
	addressFlags = []string{"--bootstrap-server", "--bootstrap-controller", "-b"}

	// shellNoise matches what does not change the result: quotes, parentheses, redirections, and an exit status for a failure.
	shellNoise = regexp.MustCompile(`["'()]|[\d&]?>>?\s*(/dev/null|&\d)|<\s*/dev/null|\|\|\s*exit\s+-?[1-9]\d*`)
	// commandPrefix matches what may precede the program of a command.
	commandPrefix    = regexp.MustCompile(`^(\s+|\w+=\S*|(\S*/)?(ba)?sh\s+-\w*c\s|timeout\s+\d+s?\s|exec\s|env\s)*`)
	commandSeparator = regexp.MustCompile(`&&|;|\n`)
	harmlessCommand  = regexp.MustCompile(`^(exit 0|unset [\w ]+|export \w+=\S*|echo [\w !.]*|)$`)
	tcpDevice        = regexp.MustCompile(`^(?:(?:echo|printf|cat|:)(?: -n)?\s*)?\d?[<>]+\s*/dev/tcp/([^/\s]+)/(\d+)$`)
	hostnameCalls    = strings.NewReplacer("$(hostname)", "$HOSTNAME", "`hostname`", "$HOSTNAME")
)

func toolName(program string) string { return strings.TrimSuffix(path.Base(program), ".sh") }

// imitates reports whether program is one of the names that parseHealthChecks knows.
func imitates(program string) bool {
	name := toolName(program)
	return kafkaTools[name] != nil || name == "nc" || slices.Contains(shells, name)
}

// parseHealthChecks returns the tests of a command line, which must all pass. expand replaces the variables in a script.
func parseHealthChecks(argv []string, expand func(string) string) (checks []healthCheck, err error) {
	script := shellNoise.ReplaceAllString(expand(hostnameCalls.Replace(strings.Join(argv, " "))), "")
	for _, command := range commandSeparator.Split(script, -1) {
		command = strings.TrimSpace(commandPrefix.ReplaceAllString(command, ""))
		if harmlessCommand.MatchString(command) {
			continue
		}
		check, ok := parseCheckCommand(command)
		if !ok {
			return nil, errUnknownCheck
		}
		checks = append(checks, check)
	}
	if len(checks) == 0 {
		return nil, errUnknownCheck
	}
	return checks, nil
}

func parseCheckCommand(command string) (check healthCheck, ok bool) {
	if m := tcpDevice.FindStringSubmatch(command); m != nil {
		return healthCheck{Address: net.JoinHostPort(m[1], m[2])}, true
	}
	words := strings.Fields(strings.ReplaceAll(command, "=", " "))
	if len(words) < 3 || strings.ContainsAny(command, "|<>&`$") {
		return check, false
	}
	name, args := toolName(words[0]), words[1:]
	if name == "nc" {
		return parseNetcat(args)
	}
	isQuestion := slices.ContainsFunc(kafkaTools[name], func(arg string) bool { return slices.Contains(args, arg) })
	i := slices.IndexFunc(args, func(arg string) bool { return slices.Contains(addressFlags, arg) })
	if !isQuestion || slices.Contains(args, "--topic") || i < 0 || i+1 == len(args) {
		return check, false
	}
	address, _, _ := strings.Cut(args[i+1], ",")
	if _, bare, hasScheme := strings.Cut(address, "://"); hasScheme {
		address = bare
	}
	return healthCheck{Address: address, Ready: true}, true
}

func parseNetcat(args []string) (check healthCheck, ok bool) {
	var operands []string
	for i, arg := range args {
		isTimeout := i > 0 && strings.HasPrefix(args[i-1], "-") && strings.HasSuffix(args[i-1], "w")
		if !strings.HasPrefix(arg, "-") && !isTimeout {
			operands = append(operands, arg)
		}
	}
	if len(operands) != 2 {
		return check, false
	}
	return healthCheck{Address: net.JoinHostPort(operands[0], operands[1])}, true
}
