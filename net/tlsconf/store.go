package tlsconf

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"millrace/net/keystore"
)

// source is the content of a file or of an inline config.
type source struct {
	name    string // the path or the config's key, for errors; empty if the source is not configured
	content string
}

// sources is everything that one load has read.
type sources struct{ keystore, key, truststore source }

// read reads the files that the settings name.
func (s *Settings) read() (src sources, err error) {
	var storeErr, keyErr, trustErr error
	src.keystore, storeErr = readSource("ssl.keystore.location", s.Keystore.Location, "ssl.keystore.certificate.chain", s.CertificateChain)
	src.key, keyErr = readSource("ssl.keystore.key.location", s.KeyLocation, "ssl.keystore.key", s.Key)
	if src.key.name != "" && !s.HasCertificate() {
		keyErr = errors.New("there is a private key but no certificate: set ssl.keystore.location or ssl.keystore.certificate.chain")
	}
	src.truststore, trustErr = readSource("ssl.truststore.location", s.Truststore.Location, "ssl.truststore.certificates", s.TrustedCertificates)
	return src, errors.Join(storeErr, keyErr, trustErr)
}

func readSource(pathKey, path, textKey, text string) (source, error) {
	switch {
	case path != "" && text != "":
		return source{}, fmt.Errorf("%s and %s are both set; remove one of them", pathKey, textKey)
	case text != "":
		return source{textKey, text}, nil
	case strings.Contains(path, "-----BEGIN"): // the error of ReadFile would quote the key
		return source{}, fmt.Errorf("%s must name a file, but has PEM text; set %s instead", pathKey, textKey)
	case path == "":
		return source{}, nil
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return source{}, fmt.Errorf("%s: %w; name a file that this user can read", pathKey, err)
	}
	return source{path, string(content)}, nil
}

// decode reads the entries of a store whose password is the config passwordKey.
func decode(content, password, passwordKey string) (*keystore.Store, error) {
	store, err := keystore.Decode(content, password)
	if errors.Is(err, keystore.ErrPassword) {
		return nil, fmt.Errorf("%s is incorrect", passwordKey)
	}
	return store, err
}

// omission is an entry of a store or of a list that is not used, while the others are.
type omission struct {
	key    string // the config
	entry  string
	reason error
}

// entryName names the entry at index i of its kind for a message.
func entryName(kind string, i int, alias string) string {
	if alias != "" {
		return fmt.Sprintf("%s %q", kind, alias)
	}
	return fmt.Sprintf("%s %d", kind, i+1)
}
