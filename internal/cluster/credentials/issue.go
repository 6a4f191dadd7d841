package credentials

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// Validity is the lifetime of the certificates that Issue makes. It is so long that no run ends because they expire.
const Validity = 10 * 365 * 24 * time.Hour

// backdating is how long before its making a certificate is valid, because clocks differ.
const backdating = time.Hour

// names returns the DNS names of a role's certificate. NATS servers of one cluster also verify each other's host names, so their
// certificate has the names that they use on Kubernetes and on a single machine.
func names(role Role) []string {
	if role == NATS {
		return []string{string(role) + domain, "*.nats-routes", "localhost"}
	}
	return []string{string(role) + domain}
}

// authorityFolder has the certificate and the key of the authority. Only Renew needs it.
const authorityFolder = "authority"

// Claim keeps other commands from writing certificates to a folder, which would mix keys and authorities, until release is called.
// With create, it makes the folder if it is missing.
func Claim(folder string, create bool) (release func(), err error) {
	if create {
		_ = os.MkdirAll(folder, 0o700) // Issue reports a folder that cannot be used
	}
	return disk.Claim(filepath.Join(folder, authorityFolder))
}

// Issue makes an authority and, in a folder for each role, its certificate.
func Issue(folder string) error {
	entries, err := os.ReadDir(folder)
	// The folder must be empty or missing. The lock file of Claim and temporary files (disk.Unfinished) do not count.
	hasFiles := slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !disk.Unfinished(e.Name()) })
	isUnreadable := err != nil && !errors.Is(err, os.ErrNotExist)
	if hasFiles || isUnreadable {
		return errors.Join(fmt.Errorf("%s is not an empty folder; name one that is empty or does not exist", folder), err)
	}
	authority := template("metrix authority", Validity)
	authority.IsCA, authority.BasicConstraintsValid, authority.KeyUsage = true, true, x509.KeyUsageCertSign
	if err := sign(filepath.Join(folder, authorityFolder), authority, nil); err != nil {
		return err
	}
	return Renew(folder, Validity)
}

// Renew makes new certificates for all roles with the authority of a folder. The authority stays the same, so processes with old
// and with new certificates accept each other.
func Renew(folder string, valid time.Duration) error {
	dir := filepath.Join(folder, authorityFolder)
	authority, err := tls.LoadX509KeyPair(filepath.Join(dir, certificateFile), filepath.Join(dir, keyFile))
	if err != nil {
		return fmt.Errorf("%s has no authority that could renew its certificates: %w; make new ones in another folder", folder, err)
	}
	for _, role := range []Role{NATS, Coordinator, Worker, Watcher} {
		c := template("metrix "+string(role), valid)
		c.DNSNames, c.KeyUsage = names(role), x509.KeyUsageDigitalSignature
		c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
		if err := sign(filepath.Join(folder, string(role)), c, &authority); err != nil {
			return fmt.Errorf("certificate of a %s: %w", role, err)
		}
	}
	return nil
}

// template is what all certificates have in common.
func template(name string, valid time.Duration) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{
		Subject:   pkix.Name{CommonName: name},
		NotBefore: now.Add(-backdating), NotAfter: now.Add(valid),
	}
}

// sign writes a certificate with a new key to a folder. Without an authority, it signs itself.
func sign(folder string, c *x509.Certificate, authority *tls.Certificate) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	parent, signer := c, crypto.PrivateKey(key)
	if authority != nil {
		parent, signer = authority.Leaf, authority.PrivateKey
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, key.Public(), signer)
	if err != nil {
		return err
	}
	root := parent.Raw
	if authority == nil {
		root = der
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	return errors.Join(
		write(folder, authorityFile, "CERTIFICATE", root),
		write(folder, certificateFile, "CERTIFICATE", der),
		write(folder, keyFile, "PRIVATE KEY", secret),
	)
}

// write stores der as a PEM block of the given kind. A linked file is first replaced by a copy, so that the write changes no other.
func write(folder, name, kind string, der []byte) error {
	path := filepath.Join(folder, name)
	if err := disk.Unshare(path); err != nil {
		return err
	}
	return os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
}
