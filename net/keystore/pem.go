package keystore

import (
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Kafka accepts any number of dashes, and any white space.
var (
	pemBegin = regexp.MustCompile(`-+BEGIN\s`)
	pemBlock = regexp.MustCompile(`(?s)^([^-]+)-+(.*?)-+END\s+([^-]+)-`)
	// pemHidden matches the first line of a block that pemBegin would miss, so that the other blocks would pass for the whole file.
	pemHidden = regexp.MustCompile(`B\x00E\x00G\x00I\x00N|-BEGIN[[:^ascii:]]|[[:^ascii:]]BEGIN [A-Z0-9 ]*(CERTIFICATE|KEY)`)
	// lineBreaks matches what becomes of line breaks in environment variables and in values that were escaped twice.
	lineBreaks = regexp.MustCompile(`\\[nr]|\\`)
)

// decodePEM does not use encoding/pem, for two reasons. A value in a properties file has no line breaks, and
// encoding/pem skips a truncated block, so that a half-written file would pass for a complete one.
func decodePEM(text string) (*Store, error) {
	if at := pemHidden.FindStringIndex(text); at != nil {
		return nil, fmt.Errorf("line %d is in UTF-16 or has a character that is not ASCII; save the PEM text as ASCII", 1+strings.Count(text[:at[0]], "\n"))
	}
	s := &Store{}
	for i, block := range pemBegin.Split(text, -1)[1:] {
		m := pemBlock.FindStringSubmatch(block)
		if m == nil || !slices.Equal(strings.Fields(m[1]), strings.Fields(m[3])) {
			return nil, fmt.Errorf("PEM block %d is incomplete", i+1)
		}
		if strings.Contains(m[2], "Proc-Type:") {
			return nil, errors.New("the key has OpenSSL's legacy encryption; convert it with: openssl pkcs8 -topk8 -v2 aes-256-cbc -in OLD.key -out NEW.key")
		}
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(lineBreaks.ReplaceAllString(m[2], "")), ""))
		if err != nil {
			return nil, fmt.Errorf("PEM block %d: %w", i+1, err)
		}
		switch label := strings.Join(strings.Fields(m[1]), " "); {
		case strings.HasSuffix(label, "PRIVATE KEY"):
			s.Keys = append(s.Keys, Key{der: der, encrypted: label == "ENCRYPTED PRIVATE KEY"})
		case label == "TRUSTED CERTIFICATE":
			s.Certificates = append(s.Certificates, withoutTrustSettings(der))
		case label == "CERTIFICATE", label == "X509 CERTIFICATE":
			s.Certificates = append(s.Certificates, Certificate{DER: der, Trusted: true})
		}
	}
	return s, nil
}

// withoutTrustSettings reads OpenSSL's format, in which the permitted and the rejected uses follow the certificate.
// Bundles in that format also list distrusted authorities, so a certificate with a rejected use is not trusted.
func withoutTrustSettings(der []byte) Certificate {
	const tagRejected = 0xa0
	cert, rest, _ := parseBER(der)
	settings, _, _ := parseBER(rest)
	return Certificate{DER: cert.raw, Trusted: !slices.ContainsFunc(settings.children, func(e element) bool { return e.tag == tagRejected })}
}
