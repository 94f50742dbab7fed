package environment

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"millrace/broker"
	"millrace/net/textfile"
)

const (
	bitnamiConfigDir = "/opt/bitnami/kafka/config"
	initScriptsDir   = "/docker-entrypoint-initdb.d"
)

// propertiesFiles lists where people mount a broker's file, in the order of the search. See also locate.
var propertiesFiles = []string{
	"/opt/kafka/config/server.properties",
	"/opt/kafka/config/kraft/server.properties",
	"/etc/kafka/docker/server.properties",
	bitnamiConfigDir + "/server.properties",
	"/etc/kafka/kafka.properties",
	"/etc/kafka/server.properties",
}

// fileVariable matches the variables NAME_FILE, with which Bitnami's image reads the value of NAME from a file.
var fileVariable = anyOf(kafkaPrefix, `((CLIENT|INTER_BROKER|CONTROLLER)_(USERS?|PASSWORDS?)|CERTIFICATE_PASSWORD|(KRAFT_)?CLUSTER_ID|`+
	`OPTS|INITIAL_CONTROLLERS|TLS_(TYPE|CLIENT_AUTH|TRUSTSTORE_FILE)|CFG_SASL_ENABLED_MECHANISMS|CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS)_FILE`)

// inRoot converts a path to a name in Sources.Root.
func (r *resolver) inRoot(file string) string {
	if !path.IsAbs(file) {
		file = path.Join("/", r.sources.WorkDir, file)
	}
	return cmp.Or(path.Clean(file)[1:], ".")
}

// exists also reports true if a file cannot be examined, so that the attempt to read it reports the reason.
func (r *resolver) exists(file string) bool {
	_, err := fs.Stat(r.sources.Root, r.inRoot(file))
	return err == nil || errors.Is(err, fs.ErrPermission)
}

// read returns the decoded content of a file without the newlines at its end, as a shell's $(cat FILE) does.
func (r *resolver) read(file string) (string, error) {
	content, err := fs.ReadFile(r.sources.Root, r.inRoot(file))
	if onPath, ok := errors.AsType[*fs.PathError](err); ok {
		return "", fmt.Errorf("read %s: %w", file, onPath.Err)
	}
	if err != nil {
		return "", err
	}
	text, err := textfile.Decode(string(content))
	if err != nil {
		return "", fmt.Errorf("read %s: %w", file, err)
	}
	return strings.TrimRight(text, "\n"), nil
}

// readPassword is read with an error that lacks the file's name, which may be the password itself by mistake.
func (r *resolver) readPassword(file string) (string, error) {
	content, err := r.read(file)
	if cause := errors.Unwrap(err); cause != nil {
		err = fmt.Errorf("read the file that it names: %w", cause)
	}
	return content, err
}

// locate returns where a file is that the images of Apache and Bitnami would have copied into their config directory.
func (r *resolver) locate(file string) string {
	if !r.InImage {
		return file
	}
	for _, dirs := range [][2]string{
		{"/opt/kafka/config", "/mnt/shared/config"},
		{bitnamiConfigDir, cmp.Or(r.take("KAFKA_MOUNTED_CONF_DIR"), "/bitnami/kafka/config")},
	} {
		if rest, ok := strings.CutPrefix(file, dirs[0]+"/"); ok && r.exists(path.Join(dirs[1], rest)) {
			return path.Join(dirs[1], rest)
		}
	}
	return file
}

// locateStores applies locate to the key stores and trust stores.
func (r *resolver) locateStores() error {
	for key := range r.Properties {
		if strings.HasSuffix(key, "store.location") {
			r.Properties[key] = r.locate(r.get(key))
		}
	}
	return nil
}

// propertiesFile returns the configs of --config, or else those of a mounted file.
func (r *resolver) propertiesFile() (map[string]string, error) {
	if r.sources.File != nil || !r.InImage || !r.readsKafka {
		return r.sources.File, nil
	}
	for _, file := range propertiesFiles {
		switch file = r.locate(file); {
		case !r.exists(file):
		case r.mountedFile == "":
			r.mountedFile = file
		default:
			r.warn("ignoring a second mounted properties file", "file", file, "used", r.mountedFile)
		}
	}
	if r.mountedFile == "" {
		return nil, nil
	}
	text, err := r.read(r.mountedFile)
	if err != nil {
		return nil, err
	}
	props, warnings, err := broker.Configs().ParseNodeProperties(strings.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r.mountedFile, err)
	}
	r.Warnings = append(r.Warnings, warnings...)
	return props, nil
}

// readFileVariables replaces each variable NAME_FILE by NAME.
func (r *resolver) readFileVariables() error {
	for _, name := range r.names() {
		if !fileVariable.MatchString(name) || r.vars[name] == "" {
			continue
		}
		read := r.read
		if strings.Contains(name, "PASSWORD") {
			read = r.readPassword
		}
		value, err := read(r.vars[name])
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if value == "" && strings.Contains(name, "PASSWORD") { // the default password would apply
			return fmt.Errorf("%s: the file is empty; put the password into it, or remove the variable", name)
		}
		delete(r.vars, name)
		r.vars[strings.TrimSuffix(name, "_FILE")] = value
	}
	return nil
}

func (r *resolver) warnOfInitScripts() error {
	if scripts, _ := fs.ReadDir(r.sources.Root, r.inRoot(initScriptsDir)); len(scripts) > 0 {
		r.warn("not running the mounted scripts, because the image has no shell; run them in another container", "dir", initScriptsDir)
	}
	return nil
}
