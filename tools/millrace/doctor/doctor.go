package doctor

import (
	"io"

	"millrace/tools/client/display"
)

// Severity says how much a finding matters.
type Severity string

const (
	OK      Severity = "ok"
	Unknown Severity = "unknown" // the check could not be made
	Warning Severity = "warning" // the broker works, but slowly or not at scale
	Problem Severity = "problem" // the broker may not start, or may lose data
)

// Finding is the result of one check.
type Finding struct {
	Subject  string   `json:"subject"` // "machine", a log dir or the store
	Check    string   `json:"check"`
	Severity Severity `json:"severity"`
	Detail   string   `json:"detail"`
	// Fix holds shell commands, and comments that start with "#". It is empty if Severity is OK or Unknown.
	Fix []string `json:"fix,omitempty"`
	// Automatic means that a script may run Fix as it is. Such a fix changes only a setting of the kernel, and makes the check pass.
	Automatic bool `json:"automatic,omitempty"`
}

// Options configures Run.
type Options struct {
	LogDirs []string // a dir that does not exist yet is judged by its nearest existing parent
	AsNode  bool     // this is the user of an installed node, so a log dir that is missing or not writable is a problem
	Measure bool     // test and time durable writes in each log dir, for about a second each; otherwise nothing is written
}

func about(subject string, findings []Finding) []Finding {
	for i := range findings {
		findings[i].Subject = subject
	}
	return findings
}

// Count returns the number of findings with the given severity.
func Count(findings []Finding, s Severity) int {
	n := 0
	for _, f := range findings {
		if f.Severity == s {
			n++
		}
	}
	return n
}

// Write prints findings as text, grouped by subject, with each fix under its finding.
func Write(w io.Writer, findings []Finding) {
	for i, f := range findings {
		if i == 0 || f.Subject != findings[i-1].Subject {
			display.Fprintf(w, "%s\n", f.Subject)
		}
		display.Fprintf(w, "  %-8s %-14s %s\n", f.Severity, f.Check, f.Detail)
		for _, line := range f.Fix {
			display.Fprintf(w, "%11s%s\n", "", line)
		}
	}
	display.Fprintf(w, "\nproblems: %d, warnings: %d\n", Count(findings, Problem), Count(findings, Warning))
}

func passed(check, detail string) Finding { return Finding{Check: check, Severity: OK, Detail: detail} }

func unknown(check, detail string) Finding {
	return Finding{Check: check, Severity: Unknown, Detail: detail}
}

func warning(check, detail string, fix ...string) Finding {
	return Finding{Check: check, Severity: Warning, Detail: detail, Fix: fix}
}

// mistuned returns a warning with an automatic fix.
func mistuned(check, detail string, fix ...string) Finding {
	f := warning(check, detail, fix...)
	f.Automatic = true
	return f
}

func problem(check, detail string, fix ...string) Finding {
	return Finding{Check: check, Severity: Problem, Detail: detail, Fix: fix}
}
