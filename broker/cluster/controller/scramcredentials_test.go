package controller_test

import (
	"testing"

	"millrace/broker/cluster/controller"
	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/net/sasl"
)

func TestOnlyANewClusterGetsTheFormattedUsers(t *testing.T) {
	users, err := sasl.ParseUsers("SCRAM-SHA-256=[name=carol,password=one]")
	if err != nil {
		t.Fatal(err)
	}
	o := controller.Options{FormattedUsers: []*meta.UserScramCredentialRecord{meta.ScramRecordOf(users[0])}}
	store, log := metatest.OpenEmpty(t, map[string]string{"sasl.scram.initial.credentials": "SCRAM-SHA-256=[name=dave,password=two]"})
	founded := &cluster{bench: &bench{Controller: controller.New(store, o), t: t, store: store, log: log}}
	t.Cleanup(founded.Close)
	founded.register(founded.registration(1), "")
	for _, name := range []string{"carol", "dave"} {
		if founded.image().ScramCredential(name, meta.ScramNumber(sasl.ScramSHA256)) == nil {
			t.Errorf("%s has no credential", name)
		}
	}
	if existing := openClusterWith(t, []string{""}, nil, o); len(existing.image().ScramCredentials()) > 0 {
		t.Error("an existing cluster has got a user, who may have been deleted")
	}
}
