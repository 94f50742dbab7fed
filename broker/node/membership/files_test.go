package membership

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"millrace/broker/node/logdirs"
)

func TestAnAdmissionOutlastsTheLossOfALogDir(t *testing.T) {
	for _, want := range []admission{
		{nodeID: 0, clusterID: "-MkU3OEVBNTcwNTJENDM2_", members: []string{"a:9093"}},
		{nodeID: 1<<31 - 1, members: []string{"2@[::1]:9093", "1@b:9093"}, ownEntry: "[::1]:9093"},
	} {
		f := nodeFiles{logdirs.Files{Dirs: []string{t.TempDir(), t.TempDir()}}}
		if err := f.storeMembers(membersFile, want); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(f.Dirs[0]); err != nil {
			t.Fatal(err)
		}
		if got, found, err := f.read(membersFile); !found || !reflect.DeepEqual(got, want) {
			t.Errorf("read %+v, %v, want %+v", got, err, want)
		}
		if err := f.storeMembers(membersFile, admission{}); err != nil || f.Exists(membersFile) {
			t.Errorf("the file remains without other members: %v", err)
		}
	}
}

// A node that took a corrupt file for a missing one would found a second cluster.
func TestACorruptAdmissionIsAnErrorThatNamesItsFile(t *testing.T) {
	f := nodeFiles{logdirs.Files{Dirs: []string{t.TempDir()}}}
	path := filepath.Join(f.Dirs[0], joinFile)
	for _, content := range []string{"", "\x00\x00", "node.id=1", "members=a:1", "node.id=-1\nmembers=a:1", "node.id=4294967297\nmembers=a:1"} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, found, err := f.read(joinFile); found || err == nil || !strings.Contains(err.Error(), path) {
			t.Errorf("%q: found is %v, and the error is %v", content, found, err)
		}
	}
}
