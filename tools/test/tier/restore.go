package tier

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/feature/tier/store"
	"millrace/broker/feature/tier/store/storetest"
	"millrace/broker/feature/tier/tiers"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/logins"
	"millrace/tools/test/rig/mirrored"
)

const backupInterval = 2 * time.Second

var settings = append([]string{
	"group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "log.slab.bytes=33554432",
	"log.retention.check.interval.ms=500", fmt.Sprint("backup.interval.ms=", backupInterval.Milliseconds()),
}, mirrored.CleanerSettings...)

// site is a secured cluster.
type site struct {
	*rig.Cluster
	setup *logins.Setup
	login logins.Login
}

// drill is one run of the part restore.
type drill struct {
	suite
	began        time.Time
	url, keyFile string
	load         *load

	old, fresh site
	// The members of the group before and after the loss, and the offsets with which it was restored.
	oldMember, newMember *member
	resumed              map[partition]int64
	reported             tiers.Backup // the newest that the old cluster is known to have
}

func (s suite) testRestore(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	d := &drill{suite: s, began: time.Now(), url: s.storeURL(storetest.Bucket, "restore"), keyFile: filepath.Join(s.dir, "keys"), load: &load{seed: s.Seed}}
	key := make([]byte, 32)
	rand.Read(key)
	if err := os.WriteFile(d.keyFile, []byte(base64.StdEncoding.EncodeToString(key)+"\n"), 0o600); err != nil {
		return err
	}
	for name, x := range map[string]*site{"old": &d.old, "new": &d.fresh} {
		if err := d.prepare(x, filepath.Join(s.dir, name)); err != nil {
			return err
		}
		defer x.setup.Close()
		defer x.Kill()
	}
	for _, step := range []func(context.Context) error{d.loseCluster, d.restoreCluster, d.resume, d.restoreDeletedTopics, d.checkEncryption, d.fresh.Stop} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (d *drill) logf(format string, args ...any) {
	fmt.Printf("%6.1fs %s\n", time.Since(d.began).Seconds(), fmt.Sprintf(format, args...))
}

// prepare gives both clusters the same settings, as an operator would who has kept the configuration files.
func (d *drill) prepare(x *site, dir string) (err error) {
	if x.Cluster, err = rig.NewCluster(d.Binary, dir, 3, settings); err != nil {
		return err
	}
	x.Set("remote.storage.url="+d.url, "remote.storage.key.file="+d.keyFile)
	if x.setup, err = logins.Prepare(x.Cluster, dir); err != nil {
		return err
	}
	x.login, err = x.setup.Listen("CLIENTS", logins.Method{Protocol: "SASL_SSL", Mechanism: logins.SCRAM256})
	return err
}

func (d *drill) loseCluster(ctx context.Context) (err error) {
	if err := d.old.Start(ctx); err != nil {
		return err
	}
	rights := kadm.NewACLs().ResourcePatternType(kadm.ACLPatternPrefixed).Allow(d.old.login.Principal()).
		Topics(prefix).Groups(prefix).TransactionalIDs(prefix).Operations(kadm.OpRead, kadm.OpWrite)
	if err := errors.Join(d.old.setup.Enroll(ctx, rights), createTopics(ctx, d.old.Cluster)); err != nil {
		return err
	}
	alive, abandon := context.WithCancel(ctx)
	defer abandon()
	if d.oldMember, err = join(alive, d.old.login); err != nil {
		return err
	}
	stop := d.load.write(alive, d.old.login)
	if err := d.awaitProtection(ctx); err != nil {
		return errors.Join(err, d.load.findings.Err())
	}
	pause := time.Duration(mathrand.New(mathrand.NewPCG(d.Seed, 1)).Int64N(int64(2 * backupInterval)))
	if err := errors.Join(rig.Sleep(ctx, pause), d.old.CheckRunning(), d.load.findings.Err(), d.oldMember.findings.Err(), d.old.Kill()); err != nil {
		return err
	}
	abandon()
	stop()
	d.oldMember.leave()
	d.load.findings = rig.Findings{} // the kill may have caused errors
	d.logf("killed all nodes; deleting their data")
	return rig.Together(d.old.Nodes, func(n *rig.Broker) error { return os.RemoveAll(n.Data) })
}

// awaitProtection waits for a backup that has group offsets, released messages, and records that are only in the store.
func (d *drill) awaitProtection(ctx context.Context) (err error) {
	if err := errors.Join(rig.AwaitGrowth(ctx, d.old, d.load.progress, d.load.findings.Err), rig.Sleep(ctx, shortDelay)); err != nil {
		return err
	}
	err = rig.EventuallyWithin(ctx, d.old, rig.Patience, pollInterval, func(ctx context.Context) error {
		_, err := d.oldMember.committedBefore(never)
		return errors.Join(err, rig.WithAdmin(d.old.Bootstrap(), func(admin *kadm.Client) error {
			starts, err := rig.LocalStartOffsets(ctx, admin, tiered)
			if err == nil && (starts[0] == 0 || starts[1] == 0) {
				err = fmt.Errorf("%s has the local start offsets %v", tiered, starts)
			}
			return err
		}))
	})
	if err == nil {
		d.reported, err = awaitBackup(ctx, d.old.Cluster)
	}
	return err
}

func (d *drill) restoreCluster(ctx context.Context) error {
	if err := d.fresh.Start(ctx); err != nil {
		return err
	}
	if err := d.tryTopic(ctx, tiered); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		return anomalyf("before the restore, the user's login gives %v", err)
	}
	// An operator needs longer than the interval of backups.
	if err := rig.Sleep(ctx, 3*backupInterval); err != nil {
		return err
	}
	o, err := restore(ctx, d.fresh.Cluster, "")
	if err != nil {
		return err
	}
	b := o.Backups[0]
	if b.Directory != d.reported.Directory || b.RecoveryMs < d.reported.RecoveryMs {
		return anomalyf("the backup %+v was restored, although there is %+v", b, d.reported)
	}
	d.logf("restored backup %d with %d topics; %d records were acknowledged after its recovery point", b.Number, len(o.Topics), d.load.expectOnlyBefore(b.RecoveryMs))
	if err := d.tryTopic(ctx, "forbidden"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		return anomalyf("a topic for which the user has no rights gives %v", err)
	}
	promised, err := d.oldMember.committedBefore(b.RecoveryMs)
	if err != nil {
		return err
	}
	if d.resumed, err = groupOffsets(ctx, d.fresh.Cluster); err != nil {
		return err
	}
	for p, offset := range promised {
		if d.resumed[p] < offset {
			return anomalyf("the group had committed %v before the recovery point, but has %v", promised, d.resumed)
		}
	}
	return nil
}

// tryTopic describes a topic of the new cluster as the user.
func (d *drill) tryTopic(ctx context.Context, topic string) error {
	client, err := connect(ctx, d.fresh.login)
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = kadm.NewClient(client).Metadata(ctx, topic)
	return err
}

// resume moves the clients to the new cluster, and checks what it has.
func (d *drill) resume(ctx context.Context) (err error) {
	alive, abandon := context.WithTimeout(ctx, 3*rig.Patience)
	defer abandon()
	if d.newMember, err = join(alive, d.fresh.login); err != nil {
		return err
	}
	defer d.newMember.leave()
	stop := d.load.write(alive, d.fresh.login)
	err = rig.AwaitGrowth(ctx, d.fresh, d.load.progress, d.load.findings.Err)
	stop()
	if err := errors.Join(err, alive.Err(), d.load.findings.Err()); err != nil {
		return err
	}
	found, err := d.load.readAll(ctx, d.fresh.login)
	if err != nil {
		return err
	}
	d.logf("found all acknowledged records; there are %d", len(found))
	err = rig.EventuallyWithin(ctx, d.fresh, rig.Patience, pollInterval, func(context.Context) error { return d.checkGroup(found) })
	return errors.Join(err, d.newMember.findings.Err())
}

// checkGroup returns an error unless the old member has received the records below the restored offsets, and the new one exactly
// the others.
func (d *drill) checkGroup(found contents) error {
	for i, offset := range found {
		r, _ := d.load.lookup(i)
		before, after := d.oldMember.hasReceived(i), d.newMember.hasReceived(i)
		if resumed := d.resumed[r.partition]; slices.Contains(groupTopics, r.topic) && (after != (offset >= resumed) || !before && !after) {
			return anomalyf("the group has resumed %s-%d at offset %d; it has received offset %d before the loss: %t, and after it: %t",
				r.topic, r.index, resumed, offset, before, after)
		}
	}
	return nil
}

func (d *drill) restoreDeletedTopics(ctx context.Context) error {
	c := d.fresh.Cluster
	if _, err := awaitBackup(ctx, c); err != nil {
		return err
	}
	err := rig.WithAdmin(c.Bootstrap(), func(admin *kadm.Client) error {
		deleted, err := admin.DeleteTopics(ctx, groupTopics...)
		return errors.Join(err, deleted.Error())
	})
	if err != nil {
		return err
	}
	if _, err := awaitBackup(ctx, c); err != nil { // which lacks the topics
		return err
	}
	for _, topic := range groupTopics {
		if _, err := restore(ctx, c, topic); err != nil {
			return fmt.Errorf("%s: %w", topic, err)
		}
	}
	found, err := d.load.readAll(ctx, d.fresh.login)
	if err != nil {
		return fmt.Errorf("after the restore of deleted topics: %w", err)
	}
	d.logf("deleted and restored %v; found all acknowledged records; there are %d", groupTopics, len(found))
	_, err = awaitStatus(ctx, c, "the copy of the backups' objects", func(s tiers.Status) bool { return s.Borrowing == 0 })
	return err
}

func (d *drill) checkEncryption(ctx context.Context) error {
	bucket, err := store.Open(d.url)
	if err != nil {
		return err
	}
	names, err := storetest.Names(ctx, bucket, "")
	if err != nil || len(names) == 0 {
		return errors.Join(errors.New("found no objects"), err)
	}
	for _, name := range names {
		data, err := bucket.Get(ctx, name, 0, 0)
		if err != nil && !errors.Is(err, store.ErrNotFound) { // the cluster is running
			return err
		}
		if bytes.Contains(data, []byte(prefix)) {
			return anomalyf("the object %s is not encrypted", name)
		}
	}
	d.logf("none of %d objects can be read without the key", len(names))
	return nil
}
