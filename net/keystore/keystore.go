package keystore

import (
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
)

// Store is the content of a file, in the file's order.
type Store struct {
	Keys         []Key
	Certificates []Certificate
	// Locked says that some certificates are missing, because they are encrypted and Decode was given no password.
	Locked bool
}

// Certificate is a certificate of a store.
type Certificate struct {
	Alias string // may be empty
	DER   []byte
	// OfKey marks the first certificate of a key entry.
	OfKey bool
	// Trusted marks the certificates that Java trusts if the file is a trust store: those of certificate entries, and
	// the first of each key entry, but not the rest of a key's chain.
	Trusted bool
}

// Key is a private key of a store, which may still be encrypted.
type Key struct {
	Alias     string // may be empty
	der       []byte
	encrypted bool // der is an EncryptedPrivateKeyInfo of PKCS#8
}

var (
	// ErrPassword means that the password is not the one that protects the store or the key.
	ErrPassword = errors.New("incorrect password")
	errCorrupt  = errors.New("the content is corrupt")
)

// Decode reads a store and checks its integrity. As in Java, an empty password skips that check.
func Decode(content, password string) (*Store, error) {
	switch {
	case strings.HasPrefix(content, jksMagic), strings.HasPrefix(content, jceksMagic):
		return decodeJKS([]byte(content), password)
	case isPKCS12([]byte(content)):
		return decodePKCS12([]byte(content), password)
	case pemBegin.MatchString(content), pemHidden.MatchString(content):
		return decodePEM(content)
	}
	return nil, errors.New("the content is not in the PEM, PKCS#12 or JKS format, or is incomplete")
}

// Open decrypts and parses the key. A key that is not encrypted ignores the password.
func (k Key) Open(password string) (crypto.Signer, error) {
	if !k.encrypted {
		return parseKey(k.der)
	}
	info, _, err := parseBER(k.der)
	if err != nil {
		return nil, err
	}
	der, err := decrypt(info.at(0), info.at(1).octets(), newSecret(password))
	if err != nil {
		return nil, err
	}
	return parseKey(der)
}

const oidDSA = "1.2.840.10040.4.1"

// parseKey reads an unencrypted key in the format of PKCS#8, PKCS#1 or SEC 1.
func parseKey(der []byte) (crypto.Signer, error) {
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}
	key, err := x509.ParsePKCS8PrivateKey(der)
	if signer, ok := key.(crypto.Signer); ok && err == nil {
		return signer, nil
	}
	if info, _, _ := parseBER(der); info.at(1).at(0).oid() == oidDSA {
		err = errors.New("it is a DSA key, the default of old versions of keytool")
	} else if err == nil {
		err = errors.New("it cannot sign")
	}
	return nil, fmt.Errorf("the private key is not supported (%w); make an RSA or EC key, as with keytool -genkeypair -keyalg RSA", err)
}
