// Package access holds the authorization rule of each API: the operations that a request needs on its resources, and the
// response of a client that lacks them. The rules are those of Kafka 4.4, plus those in escalation.go and each [ConfigRule].
// Package auth decides whether a client may do one operation on one resource.
//
// A rule runs after the request is decoded and before its handler. It can refuse the request, remove the denied items
// from it and add their errors to the handler's response, or remove from that response what the client may not see.
// A handler therefore sees only what is allowed, and needs no checks of its own. The exceptions use the methods in
// inhandler.go: Produce and Fetch are not decoded by kmsg, sessions remember partitions that a request does not name,
// and regular expressions and auto-creation reach topics later.
//
// A request for the controller is authorized on the broker that receives it, with the client's principal. Calls between
// brokers do not pass the rules, because their connection is authorized as a whole.
//
// A client that may not describe a topic gets the same answer for its name whether or not the topic exists. A topic ID
// that this broker does not know never reaches a handler, which might know it a moment later.
//
// Rules do not block and keep no state. They may run on any goroutine.
package access
