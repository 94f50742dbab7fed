package environment

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"millrace/broker/base/config"
)

// ownLogDir is in the volume that Millrace's image declares.
const ownLogDir = "/var/lib/millrace/data"

// usualLogDirs lists the default log dirs of the images of Confluent, Bitnami and Apache, and then Millrace's.
var usualLogDirs = []string{"/var/lib/kafka/data", "/bitnami/kafka/data", "/tmp/kraft-combined-logs", "/tmp/kafka-logs", ownLogDir}

var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// mounts maps the mount points, apart from the root, to the types of their file systems.
type mounts map[string]string

func (r *resolver) mounts() mounts {
	found := mounts{}
	text, _ := r.read("/proc/self/mountinfo") // without it, no directory is known to be in a volume
	for line := range strings.Lines(text) {
		before, after, _ := strings.Cut(line, " - ")
		if fields := strings.Fields(before); len(fields) > 4 && fields[4] != "/" {
			found[mountEscapes.Replace(fields[4])], _, _ = strings.Cut(after, " ")
		}
	}
	return found
}

// hold reports whether an absolute path is in a volume. A tmpfs at /tmp is not one: Podman adds it to every read-only
// container.
func (m mounts) hold(dir string) bool {
	for ; dir != "/"; dir = path.Dir(dir) {
		if kind, ok := m[dir]; ok {
			return dir != "/tmp" || kind != "tmpfs"
		}
	}
	return false
}

func (r *resolver) holdsData(dir string) bool { return r.exists(path.Join(dir, "meta.properties")) }

// placeLogDirs chooses the log dir if none is set, and replaces a single one that is outside every volume and has no data.
func (r *resolver) placeLogDirs() error {
	mounted := r.mounts()
	inVolume := func(dir string) bool { return mounted.hold(path.Join("/", r.inRoot(dir))) }
	dirs := config.ListItems(cmp.Or(r.get("log.dirs"), r.get("log.dir")))
	movable := len(dirs) == 1 && !inVolume(dirs[0]) && !r.holdsData(dirs[0]) && !r.isOverridden("log.dirs") && r.get("metadata.log.dir") == ""
	if len(dirs) == 0 || movable {
		usual, err := r.usualLogDir(mounted)
		if err != nil {
			return err
		}
		if movable && inVolume(usual) {
			r.warn("the configured log dir is not in a volume; using one that is", "configured", dirs[0], "dir", usual)
		}
		if !movable || inVolume(usual) {
			dirs, r.Properties["log.dirs"] = []string{usual}, usual
		}
	}
	for _, dir := range append(dirs, config.ListItems(r.get("metadata.log.dir"))...) {
		if !inVolume(dir) {
			r.warn("a log dir is not in a volume, so its DATA IS LOST when the container is removed; mount a volume there", "dir", dir)
		}
	}
	return nil
}

// usualLogDir returns the one of usualLogDirs that has data, or else the first that is in a volume.
func (r *resolver) usualLogDir(mounted mounts) (string, error) {
	switch used := slices.DeleteFunc(slices.Clone(usualLogDirs), func(dir string) bool { return !r.holdsData(dir) }); len(used) {
	case 0:
	case 1:
		return used[0], nil
	default:
		return "", fmt.Errorf("%s each hold a node's data; set KAFKA_LOG_DIRS to the right one", strings.Join(used, " and "))
	}
	if i := slices.IndexFunc(usualLogDirs, mounted.hold); i >= 0 {
		return usualLogDirs[i], nil
	}
	return ownLogDir, nil
}

// CheckOwners returns an error, which names the user to run as, if this process may not write to a log dir. The images
// have different users, so a volume may belong to another one.
func CheckOwners(logDirs []string) error {
	for _, dir := range logDirs {
		file := path.Join(dir, "meta.properties")
		info, err := os.Stat(file)
		for err != nil && file != path.Dir(file) {
			file = path.Dir(file)
			info, err = os.Stat(file)
		}
		if err != nil || !errors.Is(unix.Access(file, unix.W_OK), fs.ErrPermission) {
			continue // the broker reports any other problem
		}
		owner := info.Sys().(*syscall.Stat_t).Uid
		remedy := fmt.Sprintf("mount a volume at %s that belongs to user %d (chown -R %[2]d)", dir, os.Getuid())
		if owner != 0 {
			remedy = fmt.Sprintf(`run the container as that user (user: "%d" in a compose file, or --user %[1]d), or %s`, owner, remedy)
		}
		return fmt.Errorf("the log dir %s is not writable, because %s belongs to user %d; %s", dir, file, owner, remedy)
	}
	return nil
}
