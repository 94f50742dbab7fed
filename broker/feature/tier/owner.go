package tier

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/meta"
	"millrace/net/wait"
)

const (
	ownerCheckInterval = 15 * time.Second
	// ownerRenewal is the age from which a copy of the cluster's disks can no longer write to the store.
	ownerRenewal = time.Minute
	// newPlaceWait is how long a broker in a new place only reads. If its disks are a copy, the original renews the owner meanwhile.
	newPlaceWait = ownerRenewal + 10*time.Second
	// problemDelay is how long a problem must last until it is reported. Each renewal may cause a short one.
	problemDelay = 5 * time.Second
)

var (
	errUnchecked = errors.New("the store has not been checked yet")
	errUnshared  = errors.New("not all brokers have confirmed the store yet; they need the same " + tierconfig.StoreURL +
		" and the same first key")
	errNewPlace = errors.New("the broker's machine or disks have just started, so it makes sure for a minute that it is not a copy of one that still runs")
	errNotOurs  = errors.New("the store lacks this cluster's owner object; check that " + tierconfig.StoreURL +
		" names the same place on every node " +
		"and that it is mounted, and only if its content is lost for good, run `millrace tier claim`")
	errTaken = errors.New("another copy of this cluster has used the store since, so this one only reads; if that one is gone for good, run " +
		"`millrace tier claim`")
)

// ownership is what this broker knows of the owner object.
type ownership struct {
	place   string // see Options.Place
	started time.Time

	mu      sync.Mutex
	verdict error // of the last check that the store has answered
	checked bool
	watched bool  // the store has answered a check after newPlaceWait
	failure error // of the last check, whatever its cause
	since   time.Time
}

// problem returns why the broker must not write or delete, or nil.
func (o *ownership) problem(im *meta.Image, keys *format.Keys) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case !o.checked && o.failure != nil:
		return o.failure
	case !o.checked:
		return errUnchecked
	case o.verdict != nil:
		return o.verdict
	case state.OwnerOf(im).Key == "":
		return errUnshared
	case o.isNewPlace(im):
		return errNewPlace
	}
	return lacksKey(im, keys)
}

func lacksKey(im *meta.Image, keys *format.Keys) error {
	if key := state.OwnerOf(im).Key; key != "" && !keys.Has(key) {
		return fmt.Errorf("remote.storage.key.file lacks the key %s, which the cluster uses; put it back, and only if it is lost for good, run "+
			"`millrace tier claim`", key)
	}
	return nil
}

// isIntact reports whether the last check has found the store as it should be, and this broker has the key of its objects.
func (o *ownership) isIntact(im *meta.Image, keys *format.Keys) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.checked && o.failure == nil && lacksKey(im, keys) == nil
}

// isNewPlace reports whether the broker may be a copy that was made since the last renewal. o.mu must be held.
func (o *ownership) isNewPlace(im *meta.Image) bool {
	places := state.OwnerOf(im).Places
	return !o.watched && len(places) > 0 && places[im.NodeID] != o.place
}

// mayRenew reports whether the broker may replace the owner. A copy that did so would make the original read-only.
func (o *ownership) mayRenew(im *meta.Image) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.isNewPlace(im)
}

// lasting returns the failure of the checks once it has lasted for problemDelay.
func (o *ownership) lasting() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Since(o.since) < problemDelay && (o.checked || o.failure == errUnshared) {
		return nil
	}
	return o.failure
}

func ownerDir(o state.Owner) string { return o.Dir + "/owner/" }

func ownerName(o state.Owner, number int64, token string) string {
	return fmt.Sprintf("%s%010d-%s", ownerDir(o), number, token)
}

func numberOf(name string) int64 {
	text, _, _ := strings.Cut(path.Base(name), "-")
	n, _ := strconv.ParseInt(text, 10, 64) // a foreign name counts as the oldest
	return n
}

// judge compares the owner objects with the metadata, which must have been read afterwards. An object is written after its commit.
func judge(o state.Owner, names []string) error {
	current := ownerName(o, o.Number, o.Token)
	switch {
	case slices.ContainsFunc(names, func(name string) bool { return numberOf(name) >= o.Number && !strings.HasPrefix(name, current) }):
		return errTaken
	case !slices.Contains(names, current) && !slices.Contains(names, ownerName(o, o.Number-1, o.PreviousToken)):
		return errNotOurs
	}
	return nil
}

// checkOwner lists the owner objects, and notes the verdict.
func (s *Service) checkOwner(ctx context.Context) (names []string, err error) {
	before := state.OwnerOf(s.opts.Image())
	limited, cancel := context.WithTimeout(ctx, ownerCheckInterval)
	defer cancel()
	began, keysErr := time.Now(), s.bucket.Keys.Reload()
	dir := ownerDir(before)
	if before.Number == 0 { // the cluster has no directory yet, but a wrong URL or right shows all the same
		dir = ""
	}
	names, err = s.bucket.Store.List(limited, dir)
	answered, o := err == nil, &s.owner
	if answered && before.Number == 0 {
		answered, err = false, errUnshared
	} else if answered {
		err = judge(state.OwnerOf(s.opts.Image()), names)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if answered {
		o.checked, o.verdict, o.watched = true, err, began.Sub(o.started) > newPlaceWait
	}
	if o.failure == nil {
		o.since = time.Now()
	}
	o.failure = cmp.Or(keysErr, err)
	return names, err
}

func (s *Service) watchOwner() {
	var logged string
	var keys loggedKeys
	for pause := time.Duration(0); wait.Sleep(s.ctx.Done(), pause); {
		pause = ownerCheckInterval
		if _, err := s.checkOwner(s.ctx); err != nil || s.owner.problem(s.opts.Image(), s.bucket.Keys) == errNewPlace {
			pause = time.Second
		}
		wait.Wake(s.woken)
		s.logKeys(&keys)
		switch err := s.storeProblem(); {
		case err != nil && err.Error() != logged && s.ctx.Err() == nil:
			logged = err.Error()
			s.opts.Logger.Error("remote storage cannot be used; local records are kept", "url", s.opts.Config.URL, "err", text(err))
		case err == nil && logged != "":
			logged = ""
			s.opts.Logger.Info("remote storage can be used again", "url", s.opts.Config.URL)
		}
	}
}

// storeProblem returns what an operator should know about this broker's store, or nil.
func (s *Service) storeProblem() error {
	im := s.opts.Image()
	switch {
	case s.opts.Config.URL == "" && state.OwnerOf(im).Number > 0 && s.hasTerms():
		return errNoStore
	case s.opts.Config.URL == "":
		return nil
	}
	if err := lacksKey(im, s.bucket.Keys); err != nil {
		return err
	}
	if err := s.supervisorFailure.Load(); err != nil && time.Since(err.since) >= problemDelay {
		return err.err
	}
	err := s.owner.lasting()
	if errors.Is(err, errNotOurs) && len(state.OwnerOf(im).Brokers) == 0 { // the first owner object is still being written
		return errUnshared
	}
	return err
}

func (s *Service) hasTerms() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.terms) > 0
}

// renewOwner moves on to the next owner object if that is due, or if more brokers or another key are confirmed.
func (s *Service) renewOwner(ctx context.Context, due bool) error {
	o := state.OwnerOf(s.opts.Image())
	if o.Number == 0 {
		o = state.Owner{Number: 1, Token: rand.Text(), Dir: s.opts.Image().ClusterID + "." + rand.Text()[:8]}
		if err := s.change(ctx, state.Change{Owner: &o}); err != nil {
			return err
		}
		o = state.OwnerOf(s.opts.Image())
	}
	names, err := s.checkOwner(ctx)
	if err == nil && !s.owner.mayRenew(s.opts.Image()) && !s.reachesKnownPlace(ctx, o) {
		return nil
	}
	// Until the first upload, a wrong URL may be corrected. With the same one, the store is more likely a mount that is missing.
	if err == errNotOurs && (o.URL != s.opts.Config.URL || o.Key == "") && hasNoObjects(s.opts.Image()) {
		if err := s.moveOwner(ctx, o); err != nil {
			return err
		}
		o = state.OwnerOf(s.opts.Image())
		names, err = s.checkOwner(ctx)
	}
	next := o
	next.Number, next.Token, next.PreviousToken, next.URL = o.Number+1, rand.Text(), o.Token, s.opts.Config.URL
	if current := ownerName(o, o.Number, o.Token); err == nil && !slices.Contains(names, current) {
		err = s.bucket.Store.Put(ctx, current, []byte(o.Dir+"\n"))
	}
	if err != nil {
		return err
	}
	awaited := s.awaitsBrokers(next)
	problem := s.confirm(ctx, &next) // also for the places
	if awaited {
		err = problem
	}
	if !due && next.Key == o.Key && slices.Equal(next.Brokers, o.Brokers) {
		return err
	}
	if failure := s.replaceOwner(ctx, next, names); failure != nil {
		return errors.Join(failure, err)
	}
	if now := state.OwnerOf(s.opts.Image()).Brokers; !slices.Equal(now, o.Brokers) {
		s.opts.Logger.Info("brokers have confirmed remote storage", "brokers", now)
	}
	return err
}

// moveOwner makes this broker's store the cluster's, with no broker confirmed. Another broker may have written the object of o to a
// store of its own. The new owner skips a number, so that judge does not accept that object as the previous one.
func (s *Service) moveOwner(ctx context.Context, o state.Owner) error {
	if err := s.bucket.Store.Prepare(ctx, o.Dir); err != nil {
		return err
	}
	o.Number, o.Token, o.PreviousToken, o.Brokers = o.Number+2, rand.Text(), o.Token, nil
	return s.replaceOwner(ctx, o, nil)
}

// reachesKnownPlace reports whether a broker of this cluster is still where it was at the last renewal. The cluster is then not a copy.
func (s *Service) reachesKnownPlace(ctx context.Context, o state.Owner) (known bool) {
	s.askBrokers(ctx, nodeQuery{Owner: o.Number}, func(broker int32, a nodeAnswer, err error) {
		known = known || err == nil && a.Place != "" && a.Place == o.Places[broker]
	})
	return known
}

func hasNoObjects(im *meta.Image) bool {
	status := describeCluster(im)
	return status.Objects == 0 && status.DeletedTopics == 0 && len(status.Backups) == 0
}

// awaitsBrokers reports whether a broker or a key remains to be confirmed. A missing key file does not turn encryption off.
func (s *Service) awaitsBrokers(o state.Owner) bool {
	own := s.bucket.Keys.Current()
	return own != o.Key && (own != format.Plain || o.Key == "") ||
		slices.ContainsFunc(s.opts.Image().ActiveBrokers(), func(id int32) bool { return !slices.Contains(o.Brokers, id) })
}

// replaceOwner commits the next owner, writes its object and deletes the older ones of names.
func (s *Service) replaceOwner(ctx context.Context, next state.Owner, names []string) error {
	if err := s.change(ctx, state.Change{Owner: &next}); err != nil || state.OwnerOf(s.opts.Image()).Token != next.Token {
		return err
	}
	err := s.bucket.Store.Put(ctx, ownerName(next, next.Number, next.Token), []byte(next.Dir+"\n"))
	for _, name := range names {
		if err == nil && numberOf(name) < next.Number-1 {
			err = s.bucket.Store.Delete(ctx, name)
		}
	}
	return err
}

// confirm adds the brokers that see the owner object, with their places. It takes this broker's first key if all have the same.
func (s *Service) confirm(ctx context.Context, next *state.Owner) (problem error) {
	own, confirmed := s.bucket.Keys.Current(), slices.Clone(next.Brokers)
	places := map[int32]string{}
	maps.Copy(places, next.Places)
	changesKey := own != next.Key && (own != format.Plain || next.Key == "")
	s.askBrokers(ctx, nodeQuery{Owner: next.Number - 1}, func(broker int32, a nodeAnswer, err error) {
		if err == nil {
			confirmed, places[broker] = append(confirmed, broker), a.Place
		}
		if err == nil && changesKey && a.Key != own {
			err = fmt.Errorf("its first key is %s, but that of broker %d is %s", a.Key, s.opts.Image().NodeID, own)
		}
		if err != nil {
			problem = fmt.Errorf("broker %d: %w", broker, err)
		}
	})
	slices.Sort(confirmed)
	next.Brokers, next.Places = slices.Compact(confirmed), places
	if changesKey && problem == nil {
		next.Key = own
	}
	return problem
}

// claim makes this cluster the owner of its directory, whatever the store says. Any of its objects may be gone then, or have a key
// that is lost, so the leaders upload again what they can.
func (s *Service) claim(ctx context.Context) error {
	im := s.opts.Image()
	o := state.OwnerOf(im)
	names, err := s.bucket.Store.List(ctx, ownerDir(o))
	if err != nil || o.Number == 0 {
		return err
	}
	next := state.Owner{Number: o.Number, Token: rand.Text(), PreviousToken: o.Token, Dir: o.Dir, Key: o.Key, URL: s.opts.Config.URL}
	for _, name := range names {
		next.Number = max(next.Number, numberOf(name))
	}
	next.Number += 2
	if keys := s.bucket.Keys; !keys.Has(o.Key) && keys.Current() != format.Plain {
		next.Key = ""
	}
	if err := errors.Join(s.bucket.Store.Prepare(ctx, o.Dir), s.backups.Distrust(ctx)); err != nil {
		return err
	}
	return s.replaceOwner(ctx, next, names)
}
