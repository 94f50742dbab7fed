// Package broker assembles a Millrace node from its components: it starts them, connects them, and stops them. It also
// has the table of supported APIs (apis.go). The subpackages handle the requests.
//
// The package is a library: tools/millrace runs it as a program, and tests start it in their own process. The methods
// of Broker may be called from any goroutine.
//
// An image (meta.Image) is one version of the cluster's metadata. Each node builds its images from the metadata log.
//
// # Start
//
// [Start] takes these steps in order (broker.go). A single node is a quorum of one and takes the same steps. A node that
// is only a controller skips steps 5 to 7, apart from the check of its identity.
//
//  1. startSecurity loads the certificates, logins and rules that the node needs to talk to others. The HTTP port opens,
//     and reports which step the node has reached.
//  2. resolveMembership finds the node's cluster. A new node may join an existing cluster, which gives it a node ID, or
//     create a cluster together with other controllers that have no data yet (node/membership).
//  3. openDirs opens the controller listener, finds the cluster ID, locks each log dir and replays its commit journal.
//  4. joinQuorum opens the metadata log, starts the controller, and waits until the image is up to date
//     (controlplane.go). The start then fails if a log dir has been replaced by an old copy of itself.
//  5. loadReplicas opens and recovers the partitions. They neither lead nor follow yet (brokerrole.go).
//  6. listen creates the request handlers and binds the listeners; requests wait. The node checks with the other members
//     that it may serve. register gets a new broker epoch, the partitions take their roles, and the controller unfences
//     the broker. The broker then learns the time on which the cluster agrees.
//  7. The deletion of old records, the log cleaner, the coordinators and the features start. Clients are served.
//  8. The HTTP port serves all its paths.
//
// [Check] runs only the steps that read. [RecoverQuorum] runs steps 1 to 3, and then replaces the voters.
//
// # Shutdown
//
// [Broker.Shutdown] first hands the node's leaderships to other nodes. It then stops the components from the top down:
// HTTP requests, the coordinators and the listeners (stopServing), the publication of images, the rest of the broker
// role, the control plane, and last the log dirs. A start that fails takes the same path, so any component may be nil.
//
// # Features
//
// A feature is an optional part of the server, such as tiered storage. A small file in this package connects it to the start
// and the shutdown; see features.go. The feature's own packages never get the Broker. They get only the components that they
// need, as options.
package broker
