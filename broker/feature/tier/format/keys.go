package format

import (
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"sync/atomic"

	"millrace/net/textfile"
)

var (
	// ErrCorrupt means that an object is not what was written under its name.
	ErrCorrupt = errors.New("the object is corrupt")
	// ErrUntrusted means that a manifest is intact, but fails Trusts. Its records are not lost, so nothing may give them up.
	ErrUntrusted = errors.New("the manifest is not encrypted but lists encrypted objects, so it is not read. It is forged, or " +
		"version 1.0.0 wrote it on a node without the key; then let that version encrypt it, with the key on all nodes")
	// ErrNoKey means that the key file lacks the key of an object.
	ErrNoKey = errors.New("remote.storage.key.file lacks the object's key")
)

// KeyID identifies a key without revealing it.
type KeyID string

// Plain is the KeyID of objects that are not encrypted.
const Plain KeyID = "plain"

const keyBytes = 32

const keyAdvice = "if the store is already encrypted, put its keys back, because a new key cannot read its objects; " +
	"otherwise make a key with `openssl rand -base64 32`"

// Keys holds the content of a key file. The zero value has no keys, and writes Plain objects.
type Keys struct {
	file string
	ring atomic.Pointer[keyRing]
}

type keyRing struct {
	byID    map[KeyID][]byte
	ids     []string // in the order of the file
	exposed bool
}

var noKeys keyRing

func (k *Keys) loaded() *keyRing { return cmp.Or(k.ring.Load(), &noKeys) }

// LoadKeys reads a file that has one key on each line, as 32 bytes in base64. The first key encrypts. file may be empty.
func LoadKeys(file string) (*Keys, error) {
	k := &Keys{file: file}
	return k, k.Reload()
}

// Reload reads the file again. After an error the keys stay as they were.
func (k *Keys) Reload() error {
	if k.file == "" {
		return nil
	}
	text, err := textfile.Read(k.file)
	if err != nil {
		return err
	}
	ring := &keyRing{byID: map[KeyID][]byte{}}
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(line)
		if err != nil || len(key) != keyBytes {
			return fmt.Errorf("line %d of %s is not %d bytes in base64; %s", i+1, k.file, keyBytes, keyAdvice)
		}
		id := KeyID(hex.EncodeToString(derive(key, "id")[:6]))
		ring.byID[id], ring.ids = key, append(ring.ids, string(id))
	}
	if len(ring.ids) == 0 {
		return fmt.Errorf("%s has no key; %s", k.file, keyAdvice)
	}
	info, err := os.Stat(k.file)
	ring.exposed = err == nil && info.Mode().Perm()&0o004 != 0
	k.ring.Store(ring)
	return nil
}

// IDs returns the IDs of the keys, in the order of the file. The caller must not modify them.
func (k *Keys) IDs() []string { return k.loaded().ids }

// Exposed reports whether the mode of the file lets every user read it.
func (k *Keys) Exposed() bool { return k.loaded().exposed }

// Current returns the key for new objects.
func (k *Keys) Current() KeyID {
	if ring := k.ring.Load(); ring != nil {
		return KeyID(ring.ids[0])
	}
	return Plain
}

// Has reports whether objects with a key can be read.
func (k *Keys) Has(id KeyID) bool { return id == Plain || k.loaded().byID[id] != nil }

func derive(key []byte, purpose string) []byte {
	derived, _ := hkdf.Key(sha256.New, key, nil, "millrace tier "+purpose, keyBytes) // fails only for another length
	return derived
}

// Overhead is what a unit has beyond its content.
const Overhead = 16

// Sealer makes and checks the units of one object.
type Sealer struct {
	name string
	aead cipher.AEAD // nil for Plain
}

// For returns the Sealer of the named object. The error matches ErrNoKey.
func (k *Keys) For(name string) (Sealer, error) {
	id := KeyOf(name)
	if id == Plain {
		return Sealer{name: name}, nil
	}
	ring := k.ring.Load()
	if ring == nil {
		return Sealer{}, fmt.Errorf("%s: %w %.20s, because that config is not set", name, ErrNoKey, id)
	}
	if ring.byID[id] == nil {
		return Sealer{}, fmt.Errorf("%s: %w %.20s", name, ErrNoKey, id)
	}
	block, _ := aes.NewCipher(derive(ring.byID[id], "object "+name)) // the size is right
	aead, err := cipher.NewGCM(block)
	return Sealer{name, aead}, err
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (s Sealer) checksum(content []byte, position int64) (sum [Overhead]byte) {
	binary.BigEndian.PutUint32(sum[:], crc32.Checksum(content, castagnoli))
	binary.BigEndian.PutUint32(sum[4:], crc32.Checksum([]byte(s.name), castagnoli))
	binary.BigEndian.PutUint64(sum[8:], uint64(position))
	return sum
}

func nonce(position int64) []byte {
	return binary.BigEndian.AppendUint64(make([]byte, 4, 12), uint64(position))
}

// Seal turns object[position:] into a unit, in place, and returns the longer object.
func (s Sealer) Seal(object []byte, position int) []byte {
	if s.aead != nil {
		return s.aead.Seal(object[:position], nonce(int64(position)), object[position:], nil)
	}
	sum := s.checksum(object[position:], int64(position))
	return append(object, sum[:]...)
}

// Open returns the content of the unit at a position, which overwrites it. The error matches ErrCorrupt.
func (s Sealer) Open(unit []byte, position int64) ([]byte, error) {
	switch n := len(unit) - Overhead; {
	case n < 0:
	case s.aead != nil:
		if content, err := s.aead.Open(unit[:0], nonce(position), unit, nil); err == nil {
			return content, nil
		}
	case s.checksum(unit[:n], position) == [Overhead]byte(unit[n:]):
		return unit[:n], nil
	}
	return nil, s.corrupt(position)
}

func (s Sealer) corrupt(position int64) error {
	return fmt.Errorf("%s at position %d: %w", s.name, position, ErrCorrupt)
}
