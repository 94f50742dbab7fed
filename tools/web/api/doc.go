// Package api serves the HTTP API under /v1. docs/http-api.md is its manual, and openapi.yaml its description.
//
// The API is a Kafka client that acts as the HTTP caller (see package pool), so the brokers apply their ACLs and
// quotas, and any node serves the whole cluster. It keeps nothing about a consumer: a cursor has the offsets.
//
// routes lists the operations, and a test compares it with openapi.yaml. A handler returns a value, which is sent as JSON,
// or an error, which errors.go turns into a status.
//
// Package broker/http/limits bounds the number and the time of requests. This package bounds the bodies of all requests together
// (body.go) and the size of each page.
package api
