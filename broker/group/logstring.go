package group

// maxLoggedBytes bounds the length of a client-supplied string in a log message.
const maxLoggedBytes = 256

// truncateForLog shortens a client-supplied string for a log message. The log handler does the quoting.
func truncateForLog(s string) string {
	if len(s) > maxLoggedBytes {
		return s[:maxLoggedBytes]
	}
	return s
}
