package grow

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"millrace/tools/test/rig"
)

// defaultAddress is where `make run` listens, and where the client commands look for a broker.
const defaultAddress = "127.0.0.1:9092"

var (
	shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")
	address    = regexp.MustCompile(`127\.0\.0\.1:\d+`)
)

// script is what a reader of the tutorial enters, with free ports in the place of the tutorial's.
type script struct {
	first    string // the command of `make run`
	commands []string
	// addresses are those of all nodes, beginning with the first node's.
	addresses []string
}

func readScript() (s script, err error) {
	page, err := os.ReadFile("docs/first-cluster.md")
	if err != nil {
		return s, err
	}
	_, section, _ := strings.Cut(string(page), "\n## Grow it\n")
	section, _, _ = strings.Cut(section, "\n## ")

	free := map[string]*string{}
	var unset, brokers []*string
	for _, a := range append([]string{defaultAddress}, address.FindAllString(section, -1)...) {
		if free[a] != nil {
			continue
		}
		free[a] = new("")
		unset = append(unset, free[a])
		if !strings.Contains(section, "--http "+a) && !strings.Contains(section, "listener="+a) {
			brokers = append(brokers, free[a])
		}
	}
	if err := rig.FindPorts(unset...); err != nil {
		return s, err
	}
	for _, a := range brokers {
		s.addresses = append(s.addresses, *a)
	}
	section = address.ReplaceAllStringFunc(section, func(a string) string { return *free[a] })
	for _, block := range shellBlock.FindAllStringSubmatch(section, -1) {
		for line := range strings.Lines(block[1]) {
			s.commands = append(s.commands, strings.TrimSpace(line))
		}
	}
	if len(s.commands) == 0 {
		return s, errors.New(`docs/first-cluster.md has no commands under "Grow it"`)
	}

	printed, err := exec.Command("make", "--just-print", "--no-print-directory", "--old-file=build", "run",
		"DATA_DIR=data", "ARGS=--http off --listen "+s.addresses[0]).Output()
	if err != nil {
		return s, fmt.Errorf("ask make for the command of `make run`: %w", err)
	}
	s.first = strings.TrimSpace(string(printed))
	return s, nil
}

// flagValue returns the word after a flag in a command, or "".
func flagValue(command, flag string) string {
	_, rest, _ := strings.Cut(command, " "+flag+" ")
	value, _, _ := strings.Cut(rest, " ")
	return value
}
