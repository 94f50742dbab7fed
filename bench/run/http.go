package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"

	"millrace/bench/load/launch"
)

// url returns the address of a path on the HTTP port of the first node.
func (n *nodes) url(path string) string { return "http://" + n.addrOf(1, launch.HTTPOffset) + path }

func get(ctx context.Context, url string) ([]byte, error) { return call(ctx, http.MethodGet, url, nil) }

// call sends a request with a JSON body or none, and returns the body of a response with status 200 or 201.
func call(ctx context.Context, method, url string, body []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusCreated {
		err = fmt.Errorf("%s %s: %s: %.300s", method, url, resp.Status, answer)
	}
	return answer, err
}
