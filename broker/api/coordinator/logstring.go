package coordinator

// maxLoggedBytes bounds the length of a client-supplied string in a log message.
const maxLoggedBytes = 256

// TruncateForLog shortens a client-supplied string for a log message. The log handler does the quoting.
func TruncateForLog(s string) string { return s[:min(len(s), maxLoggedBytes)] }
