package server

import (
	"iter"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
)

// numErrorCodes is the number of distinct error codes that are counted. They start at -1 (UNKNOWN_SERVER_ERROR), and a code
// outside the range is counted as -1.
const numErrorCodes = 192

// errorCounts counts the error codes in responses, for metrics. The first index is the API key. The second is the code plus
// 1, so that -1 has index 0.
type errorCounts [numAPIKeys][numErrorCodes]atomic.Int64

// CountError counts one error code of the response to r. The code 0 is not counted. CountError must be called before the reply.
func (r *Request) CountError(code int16) {
	if code != 0 {
		r.Conn.loop.s.errorCounts.add(r.Header.APIKey, code)
	}
}

// CountErrors calls CountError for each error code in resp, at any depth.
func (r *Request) CountErrors(resp kmsg.Response) { wire.EachErrorCode(resp, r.CountError) }

func (c *errorCounts) add(apiKey, code int16) {
	if code < 0 || code >= numErrorCodes-1 {
		code = -1
	}
	if apiKey >= 0 && apiKey < numAPIKeys {
		c[apiKey][code+1].Add(1)
	}
}

// ErrorKey names one error code of one API.
type ErrorKey struct{ APIKey, Code int16 }

// Errors yields how often each API has returned each error code. It omits the counts that are zero.
func (s *Server) Errors() iter.Seq2[ErrorKey, int64] {
	return func(yield func(ErrorKey, int64) bool) {
		for key := range int16(numAPIKeys) {
			for i := range int16(numErrorCodes) {
				if n := s.errorCounts[key][i].Load(); n > 0 && !yield(ErrorKey{key, i - 1}, n) {
					return
				}
			}
		}
	}
}
