package sasl

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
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
	default:
		p.key, err = k.publicKey()
	}
	return p, err
}

var toURLAlphabet = strings.NewReplacer("+", "-", "/", "_", "=", "", " ", "")

// coordinateBytes is the size that a coordinate must have on each curve.
var coordinateBytes = map[string]int{"P-256": 32, "P-384": 48, "P-521": 66}

// normalize returns a number in the strict form that go-jose requires, or "". It accepts Base64 in either alphabet, with or without
// padding. It accepts leading zeros, which Java's BigInteger writes, and also their absence.
func (k jwk) normalize(number string) string {
	b, err := base64.RawURLEncoding.DecodeString(toURLAlphabet.Replace(number))
	if err != nil {
		return ""
	}
	if n, size := new(big.Int).SetBytes(b), coordinateBytes[k.Curve]; k.Type == "EC" && n.BitLen() <= 8*size {
		b = n.FillBytes(make([]byte, size))
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

const minRSABits, maxRSABits = 2048, 16384 // RFC 7518, section 3.3, sets the minimum

func init() { jose.MaxRSAModulusBits = maxRSABits } // the default is 4096

// publicKey gives go-jose only the public numbers, so the result is never a private or a shared key.
func (k jwk) publicKey() (crypto.PublicKey, error) {
	text, _ := json.Marshal(map[string]string{ // cannot fail for strings
		"kty": k.Type, "crv": k.Curve, "n": k.normalize(k.N), "e": k.normalize(k.E), "x": k.normalize(k.X), "y": k.normalize(k.Y),
	})
	var parsed jose.JSONWebKey
	if err := parsed.UnmarshalJSON(text); err != nil {
		return nil, fmt.Errorf("the key of type %q is not a valid RSA, EC or Ed25519 key: %w", strings.TrimSpace(k.Type+" "+k.Curve), err)
	}
	switch key, isRSA := parsed.Key.(*rsa.PublicKey); {
	case isRSA && key.N.BitLen() < minRSABits:
		return nil, fmt.Errorf("the modulus n has %d bits, not %d to %d", key.N.BitLen(), minRSABits, maxRSABits)
	case isRSA && key.E > math.MaxInt32:
		return nil, errors.New("the exponent e is out of range")
	}
	return parsed.Key, nil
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
