// Package controller changes the cluster's state: topics, partitions and configs. It is the only package that commits
// to the metadata log on behalf of a client. Brokers and clients see the result in the next meta.Image.
//
// Each request is one commit (meta.Store.Commit). The request is validated and turned into records inside that commit,
// so the state cannot change between the validation and the write. The Store decides how a commit becomes durable.
//
// Each topic or resource of a request succeeds or fails on its own. They all fail together only if the metadata log
// cannot be written or the request as a whole creates too many partitions.
//
// Error codes and messages are Kafka's. Some requests that Kafka accepts but that cannot work are rejected: two topics
// in one request whose metric names collide, and broker configs that do not exist.
//
// The methods are safe for concurrent use. All but AutoCreate can wait for the disk, and must not run on an event loop.
package controller
