package meta

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
)

// httpSessions holds the sessions of the console, under their IDs, as "UNTIL OWNER LOGIN". Type 0 is Kafka's UNKNOWN, which
// no client can read or alter.
var httpSessions = Resource{Name: "http-sessions"}

// The bounds of the sessions. At a total, the sessions that would end first make room.
const (
	maxHTTPSessions            = 4096
	maxHTTPSessionsOfOwner     = 64       // so that one user cannot end the sessions of all others
	maxHTTPSessionBytes        = 64 << 10 // the size of the largest token, from which the roles come
	maxHTTPSessionBytesOfOwner = 1 << 20
	maxAllHTTPSessionBytes     = 8 << 20
)

// HTTPSession is a session of the console. It holds no secret.
type HTTPSession struct {
	ID      string `json:"id"`                 // a hash of the cookie
	UntilMs int64  `json:"until_ms,omitempty"` // when the session ends unless it is extended
	Owner   string `json:"owner,omitempty"`    // a hash of the user's name
	Login   string `json:"login,omitempty"`    // in the format of package login
}

func parseHTTPSession(id, value string) HTTPSession {
	s := HTTPSession{ID: id}
	until, rest, _ := strings.Cut(value, " ")
	s.UntilMs, _ = strconv.ParseInt(until, 10, 64) // written by record
	s.Owner, s.Login, _ = strings.Cut(rest, " ")
	return s
}

func (s HTTPSession) record() Change {
	return &ConfigRecord{Resource: httpSessions, Key: s.ID, Value: new(strconv.FormatInt(s.UntilMs, 10) + " " + s.Owner + " " + s.Login)}
}

func (s HTTPSession) size() int { return len(s.ID) + len(s.Owner) + len(s.Login) }

// TooLarge reports whether the cluster refuses to store s.
func (s HTTPSession) TooLarge() bool { return s.size() > maxHTTPSessionBytes }

// HTTPSession returns a session, which may have expired.
func (im *Image) HTTPSession(id string) (HTTPSession, bool) {
	value, ok := im.Overrides(httpSessions)[id]
	return parseHTTPSession(id, value), ok
}

// HTTPSessionCount returns the number of sessions that have not expired.
func (im *Image) HTTPSessionCount(nowMs int64) (n int64) {
	for id, value := range im.Overrides(httpSessions) {
		if parseHTTPSession(id, value).UntilMs > nowMs {
			n++
		}
	}
	return n
}

// HTTPSessionChanges returns the changes that start s if it has a Login, else extend it if it has an UntilMs, and else end
// it. An extension never brings back a session that has ended.
func (im *Image) HTTPSessionChanges(s HTTPSession, nowMs int64) ([]Change, error) {
	stored, exists := im.HTTPSession(s.ID)
	switch {
	case s.TooLarge():
		return nil, errors.New("the session is too large, because its user has too many roles")
	case s.Login != "" && !exists:
		return append(im.makeRoomForHTTPSession(s, nowMs), s.record()), nil
	case exists && s.UntilMs == 0:
		return []Change{&ConfigRecord{Resource: httpSessions, Key: s.ID}}, nil
	case exists && s.UntilMs > stored.UntilMs:
		stored.UntilMs = s.UntilMs
		return []Change{stored.record()}, nil
	}
	return nil, nil
}

// makeRoomForHTTPSession removes the sessions that have expired, and those that would exceed a bound together with added.
func (im *Image) makeRoomForHTTPSession(added HTTPSession, nowMs int64) (changes []Change) {
	var all []HTTPSession
	for id, value := range im.Overrides(httpSessions) {
		all = append(all, parseHTTPSession(id, value))
	}
	slices.SortFunc(all, func(a, b HTTPSession) int { return cmp.Or(cmp.Compare(b.UntilMs, a.UntilMs), cmp.Compare(a.ID, b.ID)) })
	count, bytes := 1, added.size()
	owned, ownedBytes := map[string]int{added.Owner: count}, map[string]int{added.Owner: bytes}
	for _, s := range all {
		ownerIsFull := owned[s.Owner] >= maxHTTPSessionsOfOwner || ownedBytes[s.Owner]+s.size() > maxHTTPSessionBytesOfOwner
		if s.UntilMs <= nowMs || ownerIsFull || count >= maxHTTPSessions || bytes+s.size() > maxAllHTTPSessionBytes {
			changes = append(changes, &ConfigRecord{Resource: httpSessions, Key: s.ID})
			continue
		}
		count, bytes = count+1, bytes+s.size()
		owned[s.Owner]++
		ownedBytes[s.Owner] += s.size()
	}
	return changes
}
