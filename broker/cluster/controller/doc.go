// Package controller changes the cluster's state: brokers, leaders, ISRs, topics, partitions, configs and features. It
// is the only package that commits to the metadata log. Brokers and clients see the result in the next meta.Image.
//
// A [Controller] runs on every node that may vote, and acts only while its node is the active leader of the metadata quorum.
// Otherwise the methods for brokers return meta.ErrNotController, and the Kafka requests NOT_CONTROLLER. Both mean that
// nothing was written. meta.ErrUncertain and REQUEST_TIMED_OUT mean that the change may still take effect.
//
// # The path of a change
//
// Any broker forwards a request that changes topics or configs to the active controller (cluster.Client.Forward), which
// commits records to the metadata log, __cluster_metadata-0 (meta.Store.Commit). Once a majority of the voters has them
// on disk, every node publishes a new image, and replica.Manager.Apply opens, updates or deletes replicas to match it.
// The metadata log alone says which partitions exist and in which log dir. A directory that it does not know is renamed
// aside, never deleted.
//
// # Decisions
//
// Each request is one commit, which the ISR changes or the log reports of several brokers may share (groupcommit.go).
// The request is validated and turned into records inside that commit, so the state cannot
// change between the validation and the write. Package election makes the decisions about brokers, leaders and ISRs.
// This package gives it the events, the time and the metadata, and commits and logs its records. There is one
// election.Controller for each epoch of the quorum, and a new one after a commit of its records has failed.
//
// Each topic or resource of a request succeeds or fails on its own. They all fail together only if the commit fails or
// the request as a whole creates too many partitions.
//
// Error codes and messages are Kafka's. Some requests that Kafka accepts but that cannot work are rejected: two topics
// in one request whose metric names collide, and broker configs that do not exist.
//
// # Admin requests
//
// Clients choose the size and the number of admin requests, and failover must not depend on either. So only one admin
// request at a time may wait for the lock, and users take turns (admin.go). A decision about brokers, leaders or ISRs then
// waits for the admin request in progress, but not for a queue. A request is checked against limits on its items and its
// configs (configsize.go), and its configs and ACLs are validated, before it takes the lock. The work under the lock is
// linear in what has passed those limits. A decision that does not end makes the controller resign (stall.go).
//
// An authenticated user gets a share of the partitions, of the partitions of views, and of the memory for configs (usage.go).
//
// # Features
//
// A feature adds [Rules] to the validation of requests, and commits changes of its own with [Controller.Commit].
//
// # Sessions
//
// A heartbeat that changes nothing is answered from the committed image, without waiting for a commit. A session does
// not expire while its broker's heartbeat waits for one, nor because the controller was paused. The broker of this node
// is never fenced for silence while it is the only broker. A new controller counts the silence that the quorum has
// observed of a voter before the election. Expired sessions and closed ports are handled before each request, so the
// fencing of a broker waits for one commit at most, however many brokers have sent requests.
//
// # Defaults
//
// With three brokers or three voters, the default replication factor is 3 and min.insync.replicas is 2, unless the
// operator has configured them. All nodes must agree on min.insync.replicas and log.durability. So as soon as there is a
// second node, the controller records both as cluster-wide dynamic defaults, which override the config files, and
// refuses per-broker values. It restores a default that is deleted, and never overwrites one that an operator has set.
//
// # Placement
//
// The replicas of a partition go to different racks where possible, then to active brokers with a writable log dir, then to the brokers with the
// fewest replicas. Only active brokers are in a new ISR. The controller knows the capacity and the cordoned log dirs of
// its own node only. A draining broker gets no new replicas.
//
// # Reassignment
//
// Package election starts and completes reassignments. The commit that ends one also removes the partition from its
// topic's lists of throttled replicas.
//
// # Balance, drain and maintenance
//
// The operator's goals are cluster-wide dynamic configs, so they need no API of their own and outlast a failover. While
// there is one to pursue, the balancer asks the brokers for their log dirs, passes those and the metadata to a
// balance.Executor, and carries out its actions. Leaderships leave brokers in maintenance without it, at the next tick.
//
// # Goroutines
//
// The methods are safe for concurrent use. One lock orders the decisions, and is held until each is committed. All
// methods but AutoCreate, ConnectionRefused, SetPlacer and Stats can wait for it, and must not run on an event loop. One goroutine follows
// the quorum's leadership and keeps time. A second one auto-creates topics. The balancer
// has its own, and plans without the lock.
package controller
