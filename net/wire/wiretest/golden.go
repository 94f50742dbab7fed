package wiretest

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite "+path)

const path = "testdata/wire.txt"

// Golden holds the golden messages of a package.
type Golden struct {
	t         *testing.T
	unchecked map[string][]byte
	updated   strings.Builder
}

// Open reads the golden messages. The test must check each of them exactly once.
func Open(t *testing.T) *Golden {
	g := &Golden{t: t}
	if *update {
		t.Cleanup(g.write)
		return g
	}
	text, err := os.ReadFile(path)
	if err == nil {
		g.unchecked, err = parse(string(text))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for name := range g.unchecked {
			t.Errorf("%s: the golden message was not checked", name)
		}
	})
	return g
}

func (g *Golden) write() {
	err := os.MkdirAll("testdata", 0o755)
	if err == nil {
		err = os.WriteFile(path, []byte(g.updated.String()), 0o644)
	}
	if err != nil {
		g.t.Error(err)
	}
}

// Bytes checks that sent is the golden message of the given name, and returns the golden message.
func (g *Golden) Bytes(name string, sent []byte) []byte {
	g.t.Helper()
	if *update {
		g.updated.WriteString(name + "\n" + format(sent))
		return sent
	}
	want, found := g.unchecked[name]
	if !found {
		g.t.Errorf("%s: %s has no such message; add it with -update", name, path)
		return sent
	}
	delete(g.unchecked, name)
	if !bytes.Equal(sent, want) {
		g.t.Errorf("%s: other nodes expect\n%sbut this one sends\n%s", name, format(want), format(sent))
	}
	return want
}

// Check checks that value is encoded as the golden message of the given name, and that the message is decoded as value.
func Check[T any](g *Golden, name string, value T, encode func(T) []byte, decode func([]byte) (T, error)) {
	g.t.Helper()
	got, err := decode(g.Bytes(name, encode(value)))
	if err != nil || !reflect.DeepEqual(got, value) {
		g.t.Errorf("%s: decoded as %+v, %v; want %+v", name, got, err, value)
	}
}

// CheckJSON is Check for a message that is plain JSON.
func CheckJSON[T any](g *Golden, name string, value T) {
	g.t.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		g.t.Fatal(err)
	}
	Check(g, name, value, func(T) []byte { return text }, func(b []byte) (got T, err error) {
		err = json.Unmarshal(b, &got)
		return got, err
	})
}

// readable matches a JSON object or some words.
var readable = regexp.MustCompile(`\{"[ -~]*\}|[A-Za-z][ -z]{3,}[!-z]`)

func format(b []byte) string {
	var lines strings.Builder
	for len(b) > 0 {
		at := readable.FindIndex(b)
		if at == nil {
			at = []int{len(b), len(b)}
		}
		for row := range slices.Chunk(b[:at[0]], 32) {
			fmt.Fprintf(&lines, "\thex  % x\n", row)
		}
		if at[0] < at[1] {
			fmt.Fprintf(&lines, "\ttext %s\n", b[at[0]:at[1]])
		}
		b = b[at[1]:]
	}
	return lines.String()
}

func parse(text string) (map[string][]byte, error) {
	messages := map[string][]byte{}
	var name string
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		if digits, ok := strings.CutPrefix(line, "\thex  "); ok {
			b, err := hex.DecodeString(strings.ReplaceAll(digits, " ", ""))
			if err != nil {
				return nil, fmt.Errorf("%s: %s: %w", path, name, err)
			}
			messages[name] = append(messages[name], b...)
		} else if words, ok := strings.CutPrefix(line, "\ttext "); ok {
			messages[name] = append(messages[name], words...)
		} else {
			name, messages[line] = line, nil
		}
	}
	return messages, nil
}
