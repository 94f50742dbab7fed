package doctor

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"millrace/broker/base/process"
	"millrace/tools/client/display"
)

// Run checks the machine and each log dir.
func Run(ctx context.Context, o Options) []Finding {
	findings := about("machine", readHost("/").check())
	if len(o.LogDirs) > 0 {
		findings = append(findings, about("machine", []Finding{checkLogDirCount(len(o.LogDirs), process.CPULimit("/"))})...)
	}
	for _, dir := range o.LogDirs {
		if absolute, err := filepath.Abs(dir); err == nil {
			dir = absolute
		}
		if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			missing := warning("directory", "it does not exist, so these checks are of "+nearestExisting(dir),
				"# mount its disk or correct log.dirs; a new node creates the directory at its first start")
			if o.AsNode {
				missing.Severity = Problem
			}
			findings = append(findings, about(dir, []Finding{missing})...)
		} else if o.AsNode && errors.Is(unix.Access(dir, unix.W_OK), unix.EACCES) {
			denied := problem("directory", "the node's user may not write there", "sudo chown -R millrace: "+display.ShellWord(dir))
			findings = append(findings, about(dir, []Finding{denied})...)
			continue
		}
		findings = append(findings, about(dir, readDisk(ctx, dir, o.Measure).check())...)
	}
	return findings
}

// LimitWarnings describes the limits of this process and of its disks that are unsuitable for a busy broker. It writes
// nothing, and is quick enough for every start.
func LimitWarnings(logDirs []string) []string {
	h := host{openFiles: ownOpenFileLimit(), sysctls: readSysctls("/")}
	findings := []Finding{h.checkOpenFiles(), h.checkMemoryMaps()}
	for _, dir := range logDirs {
		findings = append(findings, checkReadAhead(readAheadOf(dir)))
	}
	var warnings []string
	for _, f := range findings {
		if w := f.Detail + "; `millrace doctor` prints the fix"; f.Severity == Warning && !slices.Contains(warnings, w) {
			warnings = append(warnings, w)
		}
	}
	return warnings
}
