//go:build long

package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/naming"
	"millrace/broker/brokertest"
	"millrace/net/runtest"
	"millrace/tools/client/admin"
)

// cuttingProxy stands before a node, and can end a command as a kill would.
type cuttingProxy struct {
	mu      sync.Mutex
	changes int    // that the command may still ask for
	cut     func() // nil unless a command is to be cut
	// hideTag makes the node one that does not know naming.EachMechanismTag.
	hideTag atomic.Bool
}

// changesNothing reports whether a kill after a request leaves the same state as a kill before it.
func changesNothing(key int16) bool {
	name := kmsg.NameForKey(key)
	return strings.HasPrefix(name, "Describe") || strings.HasPrefix(name, "List") || strings.HasSuffix(name, "Describe") ||
		slices.Contains([]string{"ApiVersions", "Metadata", "FindCoordinator", "Fetch", "OffsetFetch", "OffsetForLeaderEpoch"}, name)
}

// admit reports whether a request reaches the node. If the request is the last that does, it also returns the function that ends
// the command.
func (p *cuttingProxy) admit(frame []byte) (admitted bool, cut func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	const clientIDAt = 12 // after the size, the key, the version and the correlation ID
	switch {
	case p.cut == nil || !strings.HasPrefix(string(frame[clientIDAt:]), "\x00\x08millrace"):
	case p.changes == 0:
		return false, nil
	case !changesNothing(int16(binary.BigEndian.Uint16(frame[4:]))):
		if p.changes--; p.changes == 0 {
			return true, p.cut
		}
	}
	return true, nil
}

func readFrame(r io.Reader) ([]byte, error) {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, err
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	_, err := io.ReadFull(r, frame[4:])
	return frame, err
}

// serve passes on one request at a time, so that the node has answered the last one when the command ends.
func (p *cuttingProxy) serve(client net.Conn, address string) {
	defer client.Close()
	node, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer node.Close()
	for {
		request, err := readFrame(client)
		if err != nil {
			return
		}
		admitted, cut := p.admit(request)
		if !admitted {
			return
		}
		if tag := binary.AppendUvarint(nil, naming.EachMechanismTag); p.hideTag.Load() && bytes.HasSuffix(request, append(tag, 1, 1)) {
			request[len(request)-3]++
		}
		node.Write(request)
		response, err := readFrame(node)
		if cut != nil {
			cut()
		}
		if cut != nil || err != nil {
			return
		}
		client.Write(response)
	}
}

func (p *cuttingProxy) set(changes int, cut func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changes, p.cut = changes, cut
}

// runCut runs a command line until the node has answered a number of requests that may change something. The command never gets
// that answer, and none of its later requests arrives. runCut reports false if the command has ended by itself before.
func (p *cuttingProxy) runCut(tr *transcript, changes int, input, line string) bool {
	ctx, cancel := context.WithCancel(tr.t.Context())
	defer cancel()
	p.set(changes, cancel)
	defer p.set(0, nil)
	var out strings.Builder
	if status := tr.execute(ctx, strings.NewReader(input), &out, &out, line); status != 0 && ctx.Err() == nil {
		tr.t.Fatalf("millrace %s: exit status %d:\n%s", line, status, &out)
	}
	return ctx.Err() != nil
}

func behindCuttingProxy(t *testing.T) (*transcript, *cuttingProxy) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	// The node reports only its advertised address, so it gets one that was free on a host that no other test is likely to use.
	free, err := net.Listen("tcp", fmt.Sprintf("127.%d.%d.2:0", 1+rand.N(250), rand.N(250)))
	if err != nil {
		t.Fatal(err)
	}
	free.Close()
	p, address := &cuttingProxy{}, free.Addr().String()
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go p.serve(client, address)
		}
	}()
	brokertest.Start(t, map[string]string{
		"listeners": "PLAINTEXT://" + address, "advertised.listeners": "PLAINTEXT://" + listener.Addr().String(),
		"transaction.state.log.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1",
	})
	return newTranscript(t, listener.Addr().String()).withFiles(), p
}

// steppedCommand is a command line that changes a cluster in steps.
type steppedCommand struct {
	setup       [][2]string // input and line
	input, line string
	// The outputs of these lines must be the same after a cut and a second run as after one whole run.
	state []string
}

// withCopies returns 1,500 dead letters of queue jobs for `produce --format json`, and then copies of those that copied selects.
// A redrive needs two steps for them.
func withCopies(copied func(int) bool) string {
	var letters, copies strings.Builder
	for i := range 1500 {
		letter := strings.NewReplacer(`"workers"`, `"jobs"`, `"headers": [`, `"headers": [{"key": "__dlq.errors.copy.of", "value": "id"}, `).
			Replace(deadLetter("jobs", i, fmt.Sprint(i)))
		letters.WriteString(letter)
		if copied(i) {
			copies.WriteString(letter)
		}
	}
	return letters.String() + copies.String()
}

func redriveOf(letters string) steppedCommand {
	return steppedCommand{
		setup: [][2]string{{"", "queue create jobs"}, {letters, "produce dlq.jobs --format json"}},
		line:  "queue redrive jobs", state: []string{"consume jobs", "queue dead jobs"},
	}
}

func steppedCommands() map[string]steppedCommand {
	const file = "topics:\n  jobs.log: {partitions: 2}\nqueues:\n  jobs: {attempts: 3, ttl: 1d}\nusers:\n  jobs: {password-file: DIR/password}\nend: true\n"
	queue, topic := [2]string{"", "queue create jobs --partitions 2"}, [2]string{"", "topic create jobs --partitions 2"}
	definitions := []string{"export", "user list"}
	// The copies of the first step lie between dead letters of the second, and so would take more ranges than can be stored.
	var scattered strings.Builder
	lines := strings.SplitAfter(withCopies(func(i int) bool { return i < 400 }), "\n")
	for i, line := range lines[:1500] {
		scattered.WriteString(line)
		if i >= 1100 {
			scattered.WriteString(lines[i+400])
		}
	}
	return map[string]steppedCommand{
		"queue redrive":                   redriveOf(withCopies(func(i int) bool { return i < 300 })),
		"queue redrive, scattered copies": redriveOf(scattered.String()),
		"queue create":                    {line: "queue create jobs --attempts 3 --ttl 1d", state: definitions},
		"queue create --adopt":            {setup: [][2]string{topic}, line: "queue create jobs --adopt --attempts 3", state: definitions},
		"queue alter":                     {setup: [][2]string{queue}, line: "queue alter jobs --partitions 3 --attempts 9 --max-job-bytes 2MiB --yes", state: definitions},
		"queue delete":                    {setup: [][2]string{queue}, line: "queue delete jobs --yes", state: []string{"export", "group list"}},
		"group delete": {
			setup: [][2]string{topic, {"", "group seek jobs.a --topic jobs --to start"}, {"", "group seek jobs.b --topic jobs --to start"}},
			line:  "group delete jobs.a jobs.b --yes", state: []string{"group list"},
		},
		"group seek": {
			setup: [][2]string{topic, {"a\nb", "produce jobs --partition 1"}},
			line:  "group seek jobs --topic jobs --to end --share --yes", state: []string{"group list"},
		},
		"topic delete":  {setup: [][2]string{topic, {"", "topic create jobs.b"}}, line: "topic delete jobs jobs.b --yes", state: definitions},
		"user create":   {input: "secret", line: "user create jobs --new-password-file -", state: definitions},
		"user password": {setup: [][2]string{{"secret", "user create jobs --new-password-file -"}}, line: "user password jobs --save DIR/jobs.properties"},
		"user delete":   {setup: [][2]string{{"secret", "user create jobs --new-password-file -"}}, line: "user delete jobs --yes", state: definitions},
		"apply":         {input: file, line: "apply - --yes", state: definitions},
		"apply --prune": {
			setup: [][2]string{{file, "apply - --yes"}}, input: "topics: {}\nqueues: {}\ngroups: {}\nend: true\n",
			line: "apply - --prune --yes", state: []string{"export", "group list"},
		},
	}
}

// round cuts the command after a number of changes, and runs it again. It returns the state of a new node afterwards.
func (c steppedCommand) round(t *testing.T, changes int) (state string, wasCut bool) {
	tr, proxy := behindCuttingProxy(t)
	tr.write("password", "secret")
	expand := strings.NewReplacer("DIR", tr.dir).Replace
	for _, s := range c.setup {
		tr.must(expand(s[0]), expand(s[1]))
	}
	if wasCut = proxy.runCut(tr, changes, expand(c.input), expand(c.line)); wasCut {
		// If nothing was left to do, the command may say that the object exists or is missing.
		if output, status := tr.try(expand(c.input), expand(c.line)); status != 0 && len(c.state) == 0 {
			t.Errorf("the second run has the exit status %d:\n%s", status, output)
		}
	}
	// A commit is answered before its markers are written, and only then do consumers see its records.
	runtest.Until(t, time.Minute, "no transaction is open", func() bool { return !strings.Contains(tr.must("", "txn list"), "Prepare") })
	for _, line := range c.state {
		output := tr.must("", expand(line))
		if line == "group list" {
			output = withoutTimes(output)
		}
		state += output
	}
	return state, wasCut
}

// withoutTimes removes the columns BEHIND, LAST-COMMIT and CATCH-UP from the output of `group list`. They depend on when the
// broker has last measured the lag.
func withoutTimes(list string) (rest string) {
	for row := range strings.Lines(list) {
		cells := strings.Fields(row)
		if len(cells) == 9 {
			cells = slices.Delete(cells, 5, 8)
		}
		rest += strings.Join(cells, " ") + "\n"
	}
	return rest
}

func TestACommandThatIsKilledAfterAnyChangeIsFinishedByTheNextRun_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	for name, c := range steppedCommands() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var states []string
			for wasCut := true; wasCut && !t.Failed(); {
				if len(states) == 100 {
					t.Fatal("the command does not end")
				}
				t.Run(fmt.Sprint(len(states)+1), func(t *testing.T) {
					var state string
					state, wasCut = c.round(t, len(states)+1)
					states = append(states, state)
				})
			}
			if len(states) < 2 {
				t.Fatal("the command was never cut")
			}
			whole := states[len(states)-1]
			for i, state := range states {
				if state != whole {
					t.Errorf("after a kill at change %d, the state has %d lines:\n%.2000s\nwant %d:\n%.2000s",
						i+1, strings.Count(state, "\n"), state, strings.Count(whole, "\n"), whole)
				}
			}
		})
	}
}

func TestAUserGetsBothMechanismsInOneCommitOrInTwoFromAClusterThatRefusesThat(t *testing.T) {
	t.Parallel()
	tr := singleNode(t)
	req := &kmsg.AlterUserSCRAMCredentialsRequest{}
	for mechanism := range int8(2) {
		req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: "alice", Mechanism: 1 + mechanism, Iterations: admin.ScramIterations, Salt: []byte("s"), SaltedPassword: []byte("p"),
		})
	}
	resp, err := req.RequestWith(t.Context(), tr.client())
	if err != nil || len(resp.Results) != 1 || resp.Results[0].ErrorCode != kerr.DuplicateResource.Code {
		t.Errorf("a request without the tag got %+v, %v", resp, err)
	}

	old, proxy := behindCuttingProxy(t)
	proxy.hideTag.Store(true)
	old.must("secret", "user create alice --new-password-file -")
	old.wantOutput("", "user list", 0, "SCRAM-SHA-256", "SCRAM-SHA-512")
	old.must("", "user delete alice --yes")
	old.wantOutput("", "user delete alice --yes", 1, "unknown user")
}

// The audit log has one outcome for each user, so it would report the change that was made as refused.
func TestARefusedCredentialLeavesTheOtherOneOfTheUserUnchanged(t *testing.T) {
	t.Parallel()
	tr := singleNode(t)
	req := &kmsg.AlterUserSCRAMCredentialsRequest{
		Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "alice", Mechanism: 1}},
		Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			{Name: "alice", Mechanism: 2, Iterations: admin.ScramIterations, Salt: []byte("s"), SaltedPassword: []byte("p")},
		},
	}
	req.UnknownTags.Set(naming.EachMechanismTag, []byte{1})
	resp, err := req.RequestWith(t.Context(), tr.client())
	if err != nil || len(resp.Results) != 2 || resp.Results[1].ErrorCode != kerr.ResourceNotFound.Code {
		t.Errorf("got %+v, %v", resp, err)
	}
	tr.wantOutput("", "user delete alice --yes", 1, "unknown user")
}

func TestUserCreateFinishesTheProfileOfAnInterruptedRun(t *testing.T) {
	tr := parallelSecuredNode(t, "user create alice --save DIR/alice.properties", "user create bob --save DIR/bob.properties")
	if err := os.Rename(tr.dir+"/alice.properties", tr.dir+"/alice.properties"+unfinished); err != nil {
		t.Fatal(err)
	}
	tr.write("other.properties"+unfinished, string(tr.read("alice.properties"+unfinished)))
	tr.wantOutput("", "user create bob --save DIR/other.properties", 1, "user bob exists")
	tr.must("", "user create alice --save DIR/alice.properties")
	tr.must("", "topic list --profile DIR/alice.properties")
	tr.must("", "topic list --profile DIR/bob.properties")
}

func TestSecurityInitThatIsKilledWhileItWritesIsFinishedByTheNextRun(t *testing.T) {
	t.Parallel()
	i := &issuer{lifetime: duration(defaultLifetime)}
	nodes, err := parseNodeAddresses([]string{"a"})
	files, filesErr := i.clusterFiles(nodes)
	if err := cmp.Or(err, filesErr); err != nil {
		t.Fatal(err)
	}
	for written := range len(files) + 1 {
		tr := newTranscript(t, "").withFiles()
		for _, f := range files[:written] {
			if err := prepareFile(filepath.Join(tr.dir, f.Path), f.content, f.mode); err != nil {
				t.Fatal(err)
			}
		}
		tr.must("", "security init a --dir DIR")
		for _, f := range files {
			tr.read(f.Path)
			if _, err := os.Lstat(filepath.Join(tr.dir, f.Path+unfinished)); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("after %d files, %s is left unfinished", written, f.Path)
			}
		}
		tr.must("", "security renew DIR/node1/node.pem --dir DIR") // which needs files of one authority
	}
}

func TestAReplacementGoesOnAfterItHasRemovedOneOfTwoVoters(t *testing.T) {
	voter := admin.QuorumMember{Role: "voter", Up: true}
	r := &replacement{RemoveVoters: []int32{3}, members: map[int32]admin.QuorumMember{7: voter, 8: voter}}
	if err := (&clusterReplace{with: []int32{7, 8}}).planVoters(r, []int32{2, 3, 6}); err != nil || len(r.AddVoters) > 0 {
		t.Errorf("got %v, and the new voters %v", err, r.AddVoters)
	}
}

func TestARepeatedRestoreSaysThatTheFirstGoesOn_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	t.Parallel()
	store := t.TempDir()
	tr := newTranscript(t, brokertest.Start(t, map[string]string{"remote.storage.url": "file://" + store}).Addr).withOrders()
	tr.must("", "backup")
	err := filepath.WalkDir(store, func(path string, _ fs.DirEntry, _ error) error {
		if strings.HasSuffix(path, ".log.plain") {
			return os.Remove(path) // so that the restore cannot end
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	tr.wantOutput("", "restore --topic orders --as copy", 1, "goes on")
	tr.wantOutput("", "restore --topic orders --as copy", 1, "an earlier restore goes on with 1 partition")
}
