package main

import (
	"os"
	"strings"
	"testing"
)

func readPage(t *testing.T, name string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

func TestTheQueueTutorialIsShort(t *testing.T) {
	const maxWords = 1100 // including commands and their output
	if n := len(strings.Fields(readPage(t, "first-queue.md"))); n > maxWords {
		t.Errorf("the tutorial has %d words, at most %d are allowed; move details to docs/queues.md", n, maxWords)
	}
}

// The suite clients runs the rest of the guide, whose examples need Java and Python.
func TestTheCommandsOfTheQueueGuideAndReferenceWork(t *testing.T) {
	t.Parallel()
	sh := shellWithBroker(t)
	guide := codeBlocks(t, "docs/queues.md", "# Queues", "sh")
	examples := codeBlocks(t, "docs/queues.md", "## Run the examples", "sh")
	for _, script := range append(guide[:len(guide)-len(examples)], codeBlocks(t, "docs/queue-reference.md", "# Queue reference", "sh")...) {
		sh.run(script)
	}
}
