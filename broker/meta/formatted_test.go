package meta

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"millrace/broker/base/config"
	"millrace/net/sasl"
)

// Kafka 4.4 wrote the file, with --add-scram 'SCRAM-SHA-256=[name=user1,password=u-secret]'.
func TestTheUsersOfKafkasFormatStepAreRead(t *testing.T) {
	data, err := os.ReadFile("testdata/formatted/bootstrap.checkpoint")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range formatFiles {
		dir := t.TempDir()
		if err := os.Mkdir(filepath.Join(dir, ClusterMetadata+"-0"), 0o700); err != nil {
			t.Fatal(err)
		}
		read := func(content []byte) ([]*UserScramCredentialRecord, error) {
			if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
				t.Fatal(err)
			}
			return FormattedUsers(dir)
		}
		users, err := read(data)
		if err != nil || len(users) != 1 || users[0].Name != "user1" || ScramName(users[0].Mechanism) != sasl.ScramSHA256 {
			t.Errorf("%s: got %v and %v", name, users, err)
		}
		if users, err := read(data[:len(data)-1]); err == nil {
			t.Errorf("%s, truncated: got %v", name, users)
		}
	}
}

// Kafka 4.4 wrote the files, the first one with --standalone.
func TestTheVotersOfKafkasFormatStepAreRead(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, ClusterMetadata+"-0"), 0o700); err != nil {
		t.Fatal(err)
	}
	read := func(content []byte) ([]config.Voter, error) {
		if err := os.WriteFile(filepath.Join(dir, firstCheckpoint), content, 0o600); err != nil {
			t.Fatal(err)
		}
		return FormattedVoters(dir, "CONTROLLER")
	}
	for name, want := range map[string][]config.Voter{"standalone": {{ID: 1, Address: "localhost:19093"}}, "bootstrap": nil} {
		data, err := os.ReadFile("testdata/formatted/" + name + ".checkpoint")
		if err != nil {
			t.Fatal(err)
		}
		if voters, err := read(data); err != nil || !slices.Equal(voters, want) {
			t.Errorf("%s: got %v and %v, want %v", name, voters, err, want)
		}
		if voters, err := read(data[:70]); err == nil {
			t.Errorf("%s, truncated: got %v", name, voters)
		}
	}
}
