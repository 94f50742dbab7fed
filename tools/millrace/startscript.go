package main

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"strings"
)

// This file understands how the Kafka modules of Testcontainers start a broker.
//
// A module learns the published port only when the container runs. So the container's command is a shell loop that waits
// for a script, and the module then copies in a script that exports the advertised listeners and calls the entry script of
// Apache's or Confluent's image. Millrace's image has no shell, so the program reads both itself.
//
// Nothing is executed. Lines that prepare ZooKeeper or those entry scripts are passed over, and any other line is refused,
// so that no test believes that its own line has run.

// kafkaReadyLine has each of the phrases of Kafka's log for which a module waits.
const kafkaReadyLine = "for Testcontainers: [KafkaServer id=1] started, Kafka Server started, Transitioning from RECOVERY to RUNNING"

var errNoLaunch = errors.New("the script does not end with the entry script of Apache's or Confluent's image")

var (
	waitLoop   = regexp.MustCompile(`^(?:echo '([^']*)'; )?while \[ ! -f (\S+) \]; do sleep [\d.]+; done; (?:(?:ba)?sh |exec )?(\S+)$`)
	exportLine = regexp.MustCompile(`^export (\w+)=(?:'([^']*)'|"([^"$\x60\\]*)"|([^\s'"$\x60\\;&|<>()]*))$`)
	launchLine = regexp.MustCompile(`^(exec )?/etc/(kafka|confluent)/docker/(run|launch)$`)
	// ownAddress matches the commands with which a script asks for the container's IP address.
	ownAddress      = regexp.MustCompile(`\$\(hostname -i( \| cut -d' ' -f1)?\)`)
	preparationLine = regexp.MustCompile(`^(` + strings.Join([]string{
		`(#.*)?`,
		`(source|\.) /etc/confluent/docker/bash-config`,
		`/etc/confluent/docker/configure`,
		`echo [\w ]*`,
		`echo '[^']*' >>? \S*zookeeper\.properties`,
		`zookeeper-server-start \S+ &`,
		`echo '' > /etc/confluent/docker/ensure`,
		`sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' /etc/confluent/docker/configure`,
		`echo 'kafka-storage format --ignore-formatted -t ("[^"]*"|\S+) -c \S+' >> /etc/confluent/docker/configure`,
	}, "|") + `)$`)
)

// scriptWait is a command that waits for a script.
type scriptWait struct {
	Script   string // the script's path
	Greeting string // a line to print first, or ""
}

// parseScriptWait reports whether a command line waits for a script and then runs it.
func parseScriptWait(argv []string) (w scriptWait, ok bool) {
	if len(argv) != 3 || !strings.HasSuffix(path.Base(argv[0]), "sh") || argv[1] != "-c" {
		return w, false
	}
	m := waitLoop.FindStringSubmatch(strings.TrimSpace(argv[2]))
	if m == nil || m[2] != m[3] {
		return w, false
	}
	return scriptWait{Script: m[2], Greeting: m[1]}, true
}

// parseStartScript returns the variables with which a script starts the broker. ip is the container's address. An error names
// a line only by its number, because it may have a password.
func parseStartScript(script, ip string) (map[string]string, error) {
	variables, launched := map[string]string{}, false
	for i, line := range strings.Split(script, "\n") {
		line = ownAddress.ReplaceAllLiteralString(strings.TrimSpace(line), ip)
		switch m := exportLine.FindStringSubmatch(line); {
		case m != nil && !launched:
			variables[m[1]] = m[2] + m[3] + m[4]
		case launchLine.MatchString(line):
			launched = true
		case !preparationLine.MatchString(line):
			return nil, fmt.Errorf("line %d needs a shell, which this image lacks; set variables instead", i+1)
		}
	}
	if !launched {
		return nil, errNoLaunch
	}
	return variables, nil
}
