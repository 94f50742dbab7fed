package cluster

import (
	"regexp"
	"strings"
)

// advice is what the last words of a node tell its operator to do before the next start.
type advice struct {
	// empty has the log dirs to empty, and remove the files and directories to remove. A relative path is in any log dir.
	empty, remove []string
	// join says to add --join. joinAddress is its value, if the node has named one.
	join        bool
	joinAddress string
	// setNodeID says to add node.id. nodeID is its value, if the node has named one.
	setNodeID bool
	nodeID    string
}

var (
	emptyAdvice  = regexp.MustCompile(`(?i)\bempty (?:the|this|that|its|all|all its) log dirs?|\bwith empty log dirs|\bempty them`)
	removeAdvice = regexp.MustCompile(`(?i)\b(?:move|remove) (\S*__cluster_metadata-0|/\S*[^\s.,;])(?:[\s.,;]|$)|(/\S+) is corrupt; remove it`)
	joinAdvice   = regexp.MustCompile(`--join(?:[ =](\d[\d.]+:\d+))?`)
	nodeIDAdvice = regexp.MustCompile(`node\.id(?:=(\d+))?`)
)

// parseAdvice returns the advice in the error with which a node has exited. logDirs are those of the node. Where the
// error offers alternatives, the first is for a cluster whose other nodes have the data.
func parseAdvice(message string, logDirs []string) (a advice, ok bool) {
	emptyAt, removeAt := emptyAdvice.FindStringIndex(message), removeAdvice.FindStringIndex(message)
	switch {
	case emptyAt != nil && (removeAt == nil || emptyAt[0] < removeAt[0]):
		a.empty = logDirs
		if strings.HasSuffix(message[:emptyAt[1]], "dir") {
			a.empty = firstNamed(message, logDirs)
		}
	case removeAt != nil:
		m := removeAdvice.FindStringSubmatch(message)
		a.remove = []string{m[1] + m[2]}
	}
	if m := joinAdvice.FindStringSubmatch(message); m != nil {
		a.join, a.joinAddress = true, m[1]
		for _, m := range nodeIDAdvice.FindAllStringSubmatch(message, -1) {
			a.setNodeID, a.nodeID = true, m[1]
		}
	}
	return a, len(a.empty) > 0 || len(a.remove) > 0 || a.join
}

// firstNamed returns the log dir that a message names first, or all if it names none.
func firstNamed(message string, logDirs []string) []string {
	named, first := logDirs, len(message)
	for _, dir := range logDirs {
		if i := strings.Index(message, dir); i >= 0 && i < first {
			named, first = []string{dir}, i
		}
	}
	return named
}

// lastWords returns the error with which a process has exited, given its output.
func lastWords(output string) string {
	_, message, _ := strings.Cut("\n"+output, "\nmillrace: ")
	return strings.TrimSpace(message)
}

// crashMarks begin the first line of a Go program's crash.
var crashMarks = []string{"\npanic: ", "\nfatal error: "}

// forbiddenMarks are in the lines that no node may log, whatever the fault.
var forbiddenMarks = append([]string{"committed_offsets_removed", `msg="unclean leader election`}, crashMarks...)

// markedLine returns a line of the output that has one of the marks, or "". A regular expression would take seconds for
// the output of a node that logs without a limit.
func markedLine(output string, marks []string) string {
	output = "\n" + output
	for _, mark := range marks {
		if i := strings.Index(output, mark); i >= 0 {
			line, _, _ := strings.Cut(output[strings.LastIndex(output[:i+1], "\n")+1:], "\n")
			return line
		}
	}
	return ""
}
