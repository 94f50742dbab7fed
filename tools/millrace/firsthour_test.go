//go:build long && external

package main

import "testing"

// The secured cluster at the end of the last page runs on other machines; see TestTheSecureSetUpOfTheTutorialWorks.
func TestTheReadmeTheFirstQueueAndTheFirstClusterWorkInOrderOnOneNode(t *testing.T) {
	r := newReader(t, "cat", "false", "curl", "sed")
	r.followReadme()
	r.follow(readPage(t, "first-queue.md"))
	r.follow(textBefore(t, readPage(t, "first-cluster.md"), "## Start again with one node"))
}
