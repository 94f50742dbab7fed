package schemas

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Port is the name of the registry's listener among the further HTTP ports of a node.
const Port = "registry"

// ContentType is that of the bodies over HTTP.
const ContentType = "application/vnd.schemaregistry.v1+json"

// OverHTTP returns the Transport to the registry at a URL, which may have a user and a password. No error shows those.
func OverHTTP(address string) (Transport, error) {
	base, err := url.Parse(address)
	if err != nil || base.Scheme != "http" && base.Scheme != "https" || base.Host == "" || base.RawQuery != "" {
		return nil, errors.New("the URL of a schema registry has the form https://[USER:PASSWORD@]HOST:PORT, or that with http")
	}
	user := base.User
	base.User = nil
	prefix := strings.TrimSuffix(base.String(), "/")
	client := &http.Client{Timeout: 30 * time.Second, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return func(ctx context.Context, q Request) (Response, error) {
		req, err := http.NewRequestWithContext(ctx, q.Method, prefix+q.Target, bytes.NewReader(q.Body))
		if err != nil {
			return Response{}, err
		}
		req.Header.Set("Content-Type", ContentType)
		req.Header.Set("Accept", ContentType+", application/json")
		if user != nil {
			password, _ := user.Password()
			req.SetBasicAuth(user.Username(), password)
		}
		resp, err := client.Do(req)
		if err != nil {
			return Response{}, err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(io.LimitReader(resp.Body, MaxResponseBytes+1))
		if len(body) > MaxResponseBytes {
			return ErrResponseTooLarge.Response(), nil
		}
		return Response{Status: resp.StatusCode, Body: body}, err
	}, nil
}
