package registry

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"strconv"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/feature/schema/schemas"
	"millrace/broker/http/gateway"
)

// ServeHTTP serves the REST API. The request's context must have a gateway.Caller.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	id := gateway.CallerOf(r.Context()).Identity
	from := &caller{Principal: id.Principal, Host: id.Host.String(), Listener: config.HTTPListener}
	response := s.answerHTTP(w, r, from)
	defer s.transfers.begin(from.user(), int64(len(response.Body)), func() {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now()) // fails only if the connection is closed
	})()
	w.Header().Set("Content-Type", schemas.ContentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(response.Body)))
	w.WriteHeader(response.Status)
	_, _ = w.Write(response.Body) // the client has gone
}

func (s *Service) answerHTTP(w http.ResponseWriter, r *http.Request, from *caller) schemas.Response {
	ctx, cancel := context.WithCancel(r.Context())
	defer func() {
		if ctx.Err() != nil { // after an aborted read, net/http would cancel each later request of the connection
			w.Header().Set("Connection", "close")
		}
		cancel()
	}()
	body, err := io.ReadAll(io.LimitReader(r.Body, smallBodyBytes))
	if err == nil && len(body) == smallBodyBytes {
		size := min(cmp.Or(max(r.ContentLength, 0), schemas.MaxBodyBytes), schemas.MaxBodyBytes)
		defer s.transfers.begin(from.user(), size, func() {
			cancel()
			_ = http.NewResponseController(w).SetReadDeadline(time.Now()) // fails only if the connection is closed
		})()
		body, err = io.ReadAll(io.MultiReader(bytes.NewReader(body), r.Body))
	}
	q := schemas.Request{Method: r.Method, Target: r.URL.RequestURI(), Body: body}
	switch _, tooLarge := err.(*http.MaxBytesError); {
	case tooLarge:
		return errBodyTooLarge.Response()
	case ctx.Err() != nil:
		return errBusy.Response()
	case err != nil:
		return refuse(http.StatusBadRequest, "The body could not be read: %v", err).Response()
	case q.Method == http.MethodHead:
		q.Method = http.MethodGet
	}
	var response schemas.Response
	s.serve(ctx, from, q, func(r schemas.Response) { response = r })
	return response
}

// WriteError refuses a request in the format of the REST API.
func WriteError(w http.ResponseWriter, status int, err error) {
	w.Header().Set("Content-Type", schemas.ContentType)
	w.WriteHeader(status)
	_, _ = w.Write((&schemas.Error{Code: status, Message: err.Error()}).Response().Body) // the client has gone
}
