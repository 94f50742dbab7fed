// Package server moves Kafka request and response frames between sockets and a Handler. It understands frames and
// request headers, but not topics.
//
// # Terms
//
//   - A loop is an event loop of the networking library gnet. Each connection belongs to one loop.
//   - A frame is a 4-byte length followed by that many bytes. A request begins when its frame is passed to Handler.Begin,
//     and is answered when the handler replies. It is in flight until its response has been sent.
//   - A user is an authenticated principal, or else the client's IP address. Memory is divided among users.
//   - To charge memory is to count it against a budget. A user's counters are in its account (account.go).
//   - A paused connection is not read. Input that had already been read from it is held until it resumes.
//   - A connection is armed while its socket is full and it waits to become writable.
//   - To shed a connection is to close it in order to free memory.
//   - A pass is one round of a loop over the work that was handed to it (loop.go). A sweep is the periodic check of the
//     connections' deadlines (deadline.go).
//
// Three short field names occur throughout: loop.s is the Server, Server.o its Options, and loop.n the counters for Stats.
//
// # Goroutines
//
// Connections are owned by gnet event loops, one per core by default. gnet polls, reads and closes; this package does
// the rest:
//
//   - Accepting (listener.go). One goroutine per listener accepts sockets and hands each to the loop with the fewest
//     connections. gnet's own acceptor is not used because it stops the whole engine when accept fails, as accept does
//     with EMFILE under a flood of connections. Adopt takes a connection that another component has accepted.
//   - Input (input.go). A small frame is copied once out of gnet's buffer. A large frame is read directly from the
//     socket into a pooled buffer, which grows with the bytes received and not with the length that the client claims.
//   - Ordering (conn.go). Handler.Begin runs on the loop, once per frame and in order, and never blocks. Replies may
//     come in any order and from any goroutine; the connection sends them in request order.
//   - Output (output.go, sendfile_linux.go). gnet's Write is never called. flush sends the answered requests at the
//     head of a connection's queue with sendmsg and sendfile, about 1 MiB at a time.
//   - Throttling (mute.go). The handler mutes a connection that has exceeded a quota, and the connection is then not read.
//   - Inspection (activity.go, inspect.go). The loop counts each connection's recent traffic and topics in non-atomic
//     fields. Server.Connections therefore reads them on the loop, a few hundred connections at a time.
//   - Full sockets (writable_linux.go). One goroutine waits in an auxiliary epoll for full sockets to become writable.
//   - Cold reads (coldread.go, readahead.go). A few reader goroutines load file ranges that are not in the page cache,
//     and read ahead for clients that consume sequentially.
//
// # TLS
//
// A TLS connection is served by the same loops and the same code as a plaintext one. Only the two ends differ:
//
//	socket -> decrypt -> frames -> Handler -> queue -> gather -> encrypt -> socket
//
// The step "gather" collects the bytes of the queued responses for one write. TLS adds these parts:
//
//   - Handshake (handshake.go). crypto/tls cannot suspend a handshake, so each runs on a goroutine, with a deadline and a
//     charge to the budget of login.go. A semaphore limits the concurrent key exchanges. The connection then moves to
//     a loop.
//   - Session (tlssession.go). From there on the transport of the tls.Conn is a pair of memory buffers, so neither Read
//     nor Write blocks. The alternative, a goroutine per connection, would need its own framing, budgets and deadlines.
//   - Input (tlsinput.go). Everything read from the socket is decrypted at once, so that epoll remains the only source
//     of readiness.
//   - Output (tlsoutput.go). Responses are encrypted in pieces of up to 64 KiB, or 32 KiB while socket memory is short.
//     File ranges are read from the page cache, and loaded by the same readers as for sendfile. Ciphertext that the socket
//     does not accept counts as memory of the socket.
//
// # Waking a loop
//
// Another goroutine hands work to a loop by pushing it on one of the loop's lists (inbox.go) and writing a byte to the
// loop's wakeup socket, which gnet polls like any other connection. The loop then runs a pass over its lists. At most
// one wakeup is pending per loop, and a goroutine that answers many requests wakes each loop once (package handoff).
//
// gnet's own queue of work, EventLoop.Execute, is not used, because gnet empties that queue before it polls again. A
// connection that requeues itself after each 1 MiB, or a steady stream of replies, would starve every socket.
//
// Long work is done in turns. Users take turns for the tasks that handlers post to a loop (backlog.go). Connections take
// turns for beginning their pipelined requests (input.go).
//
// # Shutdown
//
// Requests that have begun are answered, and no new ones begin. An idle connection is closed immediately. Any other is
// half-closed and kept for up to a second, so that a reset cannot discard its responses (drain_linux.go).
//
// # Invariants
//
//   - Fields marked "loop only" are accessed only on the connection's loop. Other goroutines may call the Reply
//     methods, Fail, Post, Mute, AwaitOutputBudget, OnClose, Closed and the getters.
//   - A response consists of Parts, each of which may hold a reference to memory or a file. The reference is released
//     exactly once, when the bytes are sent or the connection closes. The release waits for a reader goroutine that is
//     loading the part's range. A read-ahead holds a reference of its own.
//   - Request memory is bounded per connection, per user (account.go) and for the process (inputbudget.go). Past the
//     bound the connection is not read (pause_linux.go) until enough requests have been answered. A handler that makes a
//     request wait gives its frame back (Request.Hold).
//   - Response memory is bounded in the same way (outputbudget.go). Handlers that run off the loop wait for budget
//     before building a response, and clients that do not read are disconnected when memory is short.
//   - The kernel's socket queues are bounded too (socketmemory_linux.go).
//   - Connections are bounded in number and memory, and each user gets a share. Some are reserved for other nodes (admission.go).
//   - Clients that have not authenticated have a deadline and share a small budget of their own (login.go).
//   - gnet's OnClose runs on the loop before the descriptor is closed, and work handed to a loop refers to connections,
//     not descriptors. A reused descriptor therefore cannot be mistaken for its previous connection.
//   - A Request and its frame are recycled after the reply.
//   - Only a panic while decoding a request header is recovered. Any other panic ends the process, because recovering
//     could leave a lock held.
package server
