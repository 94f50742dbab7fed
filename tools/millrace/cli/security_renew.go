package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"millrace/net/certs"
)

func securityRenewCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "renew FILE...",
		Short: "Replace keys and certificates with new ones for the same names",
		Long: "Replace the key and the certificate in each file with new ones for the same name and hosts. A running node loads\n" +
			"its new file by itself, and keeps its connections. The old certificate stays valid until it expires.",
		Example: "  millrace security renew secure/node*/node.pem",
		Args:    arguments(1, unlimited),
	}
	return offline(cmd, addIssuerFlags(cmd).renew)
}

func (i *issuer) renew(s *session, paths []string) error {
	if err := i.load(); err != nil {
		return err
	}
	var files []issuedFile
	old := map[string][]byte{}
	for _, path := range paths {
		var pair certs.Pair
		var err error
		if old[path], err = os.ReadFile(path); err == nil {
			pair, err = i.successor(old[path])
		}
		if errors.Is(err, fs.ErrNotExist) && isPattern(path) { // the shell passes on a pattern that matches nothing
			s.notef("No file matches %s.", path)
			continue
		}
		if err != nil {
			return fmt.Errorf("renew %s: %w", path, err)
		}
		files = append(files, issuedFile{path, "key and certificate", &pair.TLS.Leaf.NotAfter, pair.Bundle(), secretFile})
	}
	if len(files) == 0 {
		return errors.New("there is nothing to renew; name the files, such as secure/node1/node.pem")
	}
	const next = "Copy each file over the old one on its machine. A node needs no restart."
	if i.archive != "" {
		return i.archiveFiles(s, files, next)
	}
	for _, f := range files {
		if err := replaceSecret(f.Path, old[f.Path], f.content); err != nil {
			return fmt.Errorf("renew %s: %w", f.Path, err)
		}
	}
	return s.showFiles(files, next)
}

// successor refuses a foreign certificate, whose names the authority has never approved.
func (i *issuer) successor(bundle []byte) (certs.Pair, error) {
	old, err := certs.ParsePair(bundle, bundle)
	if err != nil || old.TLS.Leaf.IsCA {
		return certs.Pair{}, errors.New("the file does not hold the key and the certificate of a node or a client")
	}
	if old.TLS.Leaf.CheckSignatureFrom(i.authority.TLS.Leaf) != nil {
		return certs.Pair{}, fmt.Errorf("the authority in %s has not issued it; give the right one with --dir", i.dir)
	}
	return i.issue(certs.RequestFor(old.TLS.Leaf, i.notAfter()))
}
