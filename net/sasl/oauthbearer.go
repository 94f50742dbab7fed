package sasl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"millrace/net/tlsconf"
)

// OAuthOptions says which JSON web tokens are accepted.
type OAuthOptions struct {
	KeysURL     string           // of the identity provider's key set (JWKS): https, http or file
	KeysRefresh time.Duration    // the age at which the keys are read again; 0 means an hour
	KeysTLS     tlsconf.Settings // the stores for an https URL; without any, the system's authorities apply
	// Unsigned accepts only tokens without a signature, and needs no keys. Any client can then claim any name.
	Unsigned bool

	Issuer       string   // "" accepts any
	Audiences    []string // a token must name one of them; empty accepts any
	SubjectClaim string   // "" means sub
	RolesClaim   string   // "" means that tokens carry no roles
	ClockSkew    time.Duration
	Logger       *slog.Logger // nil means slog.Default
	// CheckUser, if not nil, returns a *Failure for a name that no user of the provider may have.
	CheckUser func(user string) error
}

// maxTokenBytes bounds a token, whose JSON is decoded before its signature is checked.
const maxTokenBytes = 64 << 10

// signatureAlgorithms omits HMAC, with which a public key could serve as the secret.
var signatureAlgorithms = []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"}

// bearerExchange is OAUTHBEARER (RFC 7628). Extensions (KIP-342) are ignored. A bad token fails at once instead of
// after an error challenge, which some clients take for success.
type bearerExchange struct{ a *Authenticator }

func (x bearerExchange) Step(ctx context.Context, message []byte) ([]byte, *Login, error) {
	authorizationID, token, ok := parseBearerMessage(string(message))
	if !ok {
		return nil, nil, &Failure{Reason: reasonMalformed}
	}
	login, err := x.a.CheckBearer(ctx, token)
	if err == nil && authorizationID != "" && authorizationID != login.Principal.User() {
		return nil, nil, &Failure{login.Principal.User(), reasonOtherIdentity}
	}
	return nil, login, err
}

var nameUnescaper = strings.NewReplacer("=2C", ",", "=3D", "=")

// parseBearerMessage parses "n,[a=ID],^Aauth=Bearer TOKEN^A[KEY=VALUE^A...]^A".
func parseBearerMessage(message string) (authorizationID, token string, ok bool) {
	header, pairs, _ := strings.Cut(message, ",\x01")
	pairs, terminated := strings.CutSuffix(pairs, "\x01\x01")
	id, hasID := strings.CutPrefix(header, "n,a=")
	if !terminated || !hasID && header != "n," {
		return "", "", false
	}
	if hasID {
		authorizationID = nameUnescaper.Replace(id)
	}
	for pair := range strings.SplitSeq(pairs, "\x01") {
		if value, found := strings.CutPrefix(pair, "auth="); found {
			scheme, token, _ := strings.Cut(value, " ")
			return authorizationID, strings.TrimSpace(token), strings.EqualFold(scheme, "Bearer")
		}
	}
	return "", "", false
}

// AcceptsUnsignedTokens reports whether anybody can log in with OAUTHBEARER as any user.
func (a *Authenticator) AcceptsUnsignedTokens() bool { return a.oauth != nil && a.oauth.o.Unsigned }

// CheckBearer checks a JSON web token. It fails if OAUTHBEARER is not enabled.
func (a *Authenticator) CheckBearer(ctx context.Context, token string) (*Login, error) {
	switch {
	case a.oauth == nil:
		return nil, &Failure{Reason: "the mechanism is not enabled"}
	case len(token) > maxTokenBytes:
		return nil, &Failure{Reason: "the token is too large"}
	}
	return a.oauth.validate(ctx, token)
}

type tokenValidator struct {
	o          OAuthOptions
	parser     *jwt.Parser
	algorithms []string
	keys       *keySet // nil if o.Unsigned
	slots      cpuSlots
}

func newTokenValidator(o OAuthOptions, slots cpuSlots) (v *tokenValidator, err error) {
	o.SubjectClaim = cmp.Or(o.SubjectClaim, "sub")
	v = &tokenValidator{o: o, slots: slots}
	v.algorithms = []string{jwt.SigningMethodNone.Alg()}
	if !o.Unsigned {
		v.algorithms = signatureAlgorithms
		if v.keys, err = newKeySet(o); err != nil {
			return nil, err
		}
	}
	v.parser = jwt.NewParser(jwt.WithPaddingAllowed(), jwt.WithExpirationRequired(), jwt.WithLeeway(o.ClockSkew),
		jwt.WithIssuer(o.Issuer), jwt.WithAudience(o.Audiences...))
	return v, nil
}

func (v *tokenValidator) validate(ctx context.Context, token string) (*Login, error) {
	claims, err := v.verify(ctx, token, false)
	if v.keys != nil && (errors.Is(err, errNoKey) || errors.Is(err, jwt.ErrTokenSignatureInvalid)) { // the provider may have a new key
		claims, err = v.verify(ctx, token, true)
	}
	subject, _ := claim(claims, v.o.SubjectClaim).(string)
	if err != nil {
		return nil, &Failure{subject, tokenRefusal(err)}
	}
	expires, _ := claims.GetExpirationTime()
	if strings.TrimSpace(subject) == "" || expires == nil {
		return nil, &Failure{Reason: "the token has no subject"}
	}
	if err := v.checkName(claims, subject); err != nil {
		return nil, err
	}
	login := userLogin(subject, OAuthBearer)
	login.Expires = expires.Time
	if v.o.RolesClaim != "" {
		login.Principal.Roles = roleNames(claim(claims, v.o.RolesClaim))
	}
	return login, nil
}

// checkName refuses a name that its holder may have chosen freely, such as an email address with email_verified=false, or that
// the provider must not give. Many providers omit that flag, and some copy the address into a claim such as user_email.
func (v *tokenValidator) checkName(claims jwt.MapClaims, name string) error {
	verified := claim(claims, v.o.SubjectClaim+"_verified")
	if verified == nil && strings.HasSuffix(strings.ToLower(v.o.SubjectClaim), "mail") {
		verified = claims["email_verified"]
	}
	if isTrue, _ := strconv.ParseBool(fmt.Sprint(verified)); verified != nil && !isTrue {
		return &Failure{name, "the provider has not verified the claim " + v.o.SubjectClaim}
	}
	if v.o.CheckUser == nil || v.o.Unsigned {
		return nil
	}
	return v.o.CheckUser(name)
}

// verify returns the claims of a token, which are not to be trusted if there is an error.
func (v *tokenValidator) verify(ctx context.Context, token string, keyIsMissing bool) (claims jwt.MapClaims, err error) {
	findKey := func(*jwt.Token) (any, error) { return jwt.UnsafeAllowNoneSignatureType, nil }
	if v.keys != nil {
		findKey = v.keys.current(ctx, keyIsMissing) // may wait for the network, so it must not hold a slot
	}
	checkHeader := func(t *jwt.Token) (any, error) {
		switch {
		case !slices.Contains(v.algorithms, t.Method.Alg()):
			return nil, errAlgorithm
		case t.Header["crit"] != nil:
			return nil, errCritical
		}
		return findKey(t)
	}
	claims = jwt.MapClaims{}
	if !v.slots.run(ctx, func() { _, err = v.parser.ParseWithClaims(token, claims, checkHeader) }) {
		return nil, ctx.Err()
	}
	return claims, err
}

var (
	errNoKey     = errors.New("no key of the identity provider matches the token")
	errAlgorithm = errors.New("the token's signature algorithm is not accepted")
	errCritical  = errors.New("the token's header has a critical extension, which is not supported")
)

// tokenRefusal returns the reason for an error of the parser, whose own text may quote the token.
func tokenRefusal(err error) string {
	for _, known := range []error{
		errNoKey, errAlgorithm, errCritical, jwt.ErrTokenMalformed, jwt.ErrTokenSignatureInvalid, jwt.ErrTokenExpired, jwt.ErrTokenNotValidYet,
		jwt.ErrTokenInvalidIssuer, jwt.ErrTokenInvalidAudience, jwt.ErrTokenRequiredClaimMissing, context.Canceled,
	} {
		if errors.Is(err, known) {
			return known.Error()
		}
	}
	if errors.Is(err, jwt.ErrTokenUnverifiable) {
		return errAlgorithm.Error() // the parser does not know it
	}
	return "the token is invalid"
}

// claim returns the claim with a name, or else the nested claim with a path such as realm_access.roles.
func claim(claims map[string]any, name string) any {
	if value, ok := claims[name]; ok {
		return value
	}
	outer, rest, _ := strings.Cut(name, ".")
	if inner, ok := claims[outer].(map[string]any); ok {
		return claim(inner, rest)
	}
	return nil
}

// roleNames returns the strings of a list, or the words of a string.
func roleNames(claim any) (names []string) {
	if text, ok := claim.(string); ok {
		return strings.Fields(text)
	}
	list, _ := claim.([]any)
	for _, item := range list {
		if name, ok := item.(string); ok && name != "" {
			names = append(names, name)
		}
	}
	return names
}
