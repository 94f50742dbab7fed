package sasl

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/golang-jwt/jwt/v5"
)

// jwk holds the members of a JSON web key (RFC 7517) on which a signature depends. Certificates and thumbprints are not
// among them, and providers publish wrong ones. As in Kafka, alg does not restrict a signing key to one hash.
type jwk struct {
	ID         string   `json:"kid"`
	Type       string   `json:"kty"`
	Use        string   `json:"use"`
	Operations []string `json:"key_ops"`
	Algorithm  string   `json:"alg"`
	Curve      string   `json:"crv"`
	N, E, X, Y string
}

// publicKey is a key with which a provider's tokens are verified.
type publicKey struct {
	id  string // may be empty
	key crypto.PublicKey
}

var errNotForSignatures = errors.New("the key is not for signatures")

// parseJWK sets the ID even if it fails.
func parseJWK(text json.RawMessage) (p publicKey, err error) {
	var k jwk
	err = json.Unmarshal(text, &k)
	p.id = k.ID
	switch {
	case err != nil:
	case k.Use == "enc", len(k.Operations) > 0 && !slices.Contains(k.Operations, "verify") && !slices.Contains(k.Operations, "sign"),
		k.Use == "" && slices.ContainsFunc([]string{"RSA-OAEP", "RSA1_5", "ECDH-"}, func(s string) bool { return strings.HasPrefix(k.Algorithm, s) }):
		err = errNotForSignatures
	case k.Use != "" && k.Use != "sig":
		err = fmt.Errorf("the use %q is unknown", k.Use)
	case k.Type == "RSA":
		p.key, err = k.rsaKey()
	case k.Type == "EC":
		p.key, err = k.ecKey()
	case k.Type == "OKP" && k.Curve == "Ed25519" && len(decodeMember(k.X)) == ed25519.PublicKeySize:
		p.key = ed25519.PublicKey(decodeMember(k.X))
	default:
		err = fmt.Errorf("the key of type %q is not a valid RSA, EC or Ed25519 key", k.Type)
	}
	return p, err
}

var toURLAlphabet = strings.NewReplacer("+", "-", "/", "_", "=", "", " ", "")

// decodeMember decodes Base64 in either alphabet, with or without padding. It returns nil for anything else.
func decodeMember(text string) []byte {
	b, err := base64.RawURLEncoding.DecodeString(toURLAlphabet.Replace(text))
	if err != nil {
		return nil
	}
	return b
}

// decodeNumber accepts leading zeros, which Java's BigInteger writes, and also their absence.
func decodeNumber(text string) *big.Int { return new(big.Int).SetBytes(decodeMember(text)) }

func (k jwk) rsaKey() (*rsa.PublicKey, error) {
	const minBits, maxBits = 2048, 16384 // RFC 7518, section 3.3, sets the minimum
	n, e := decodeNumber(k.N), decodeNumber(k.E)
	switch {
	case n.BitLen() < minBits || n.BitLen() > maxBits:
		return nil, fmt.Errorf("the modulus n has %d bits, not %d to %d", n.BitLen(), minBits, maxBits)
	case e.BitLen() < 2 || e.BitLen() > 31:
		return nil, errors.New("the exponent e is missing or out of range")
	}
	return &rsa.PublicKey{N: n, E: int(e.Int64())}, nil
}

func (k jwk) ecKey() (*ecdsa.PublicKey, error) {
	curve := map[string]elliptic.Curve{"P-256": elliptic.P256(), "P-384": elliptic.P384(), "P-521": elliptic.P521()}[k.Curve]
	if curve == nil {
		return nil, fmt.Errorf("the curve %q is not supported", k.Curve)
	}
	x, y, size := decodeNumber(k.X), decodeNumber(k.Y), (curve.Params().BitSize+7)/8
	if max(x.BitLen(), y.BitLen()) > 8*size {
		return nil, errors.New("a coordinate is too large for the curve")
	}
	const uncompressed = 4
	return ecdsa.ParseUncompressedPublicKey(curve, slices.Concat([]byte{uncompressed}, x.FillBytes(make([]byte, size)), y.FillBytes(make([]byte, size))))
}

// suits reports whether the key has the type that a signature algorithm needs.
func (p publicKey) suits(method jwt.SigningMethod) (ok bool) {
	switch m := method.(type) {
	case *jwt.SigningMethodRSA, *jwt.SigningMethodRSAPSS:
		_, ok = p.key.(*rsa.PublicKey)
	case *jwt.SigningMethodECDSA:
		key, isEC := p.key.(*ecdsa.PublicKey)
		ok = isEC && key.Params().BitSize == m.CurveBits
	case *jwt.SigningMethodEd25519:
		_, ok = p.key.(ed25519.PublicKey)
	}
	return ok
}

// maxCandidates bounds the signature checks that one token can cause.
const maxCandidates = 16

// publicKeys is a provider's key set.
type publicKeys []publicKey

// find returns the keys that may have signed a token. If the token or a key has no ID, only the type decides.
func (keys publicKeys) find(token *jwt.Token) (any, error) {
	id, _ := token.Header["kid"].(string)
	var found jwt.VerificationKeySet
	for _, p := range keys {
		if (id == "" || p.id == "" || p.id == id) && p.suits(token.Method) && len(found.Keys) < maxCandidates {
			found.Keys = append(found.Keys, p.key)
		}
	}
	if len(found.Keys) == 0 {
		return nil, errNoKey
	}
	return found, nil
}
