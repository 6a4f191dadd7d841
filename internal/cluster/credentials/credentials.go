// Package credentials authenticates the processes of a cluster with certificates, and encrypts their connections (mutual TLS).
//
// A certificate names the role of its process as a DNS name, ROLE.metrix, not the host, which changes in a
// cluster. So each end of a connection checks that the other has the role that it expects there, and the NATS
// server gives each role its own permissions (deploy/k8s/base/roles.conf).
//
// The roles are nats, coordinator, worker and watcher. A coordinator whose raft port other machines can reach needs certificates or --insecure.
package credentials

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats.go"
)

// Role is what a process does in a cluster.
type Role string

// The roles.
const (
	NATS        Role = "nats"
	Coordinator Role = "coordinator"
	Worker      Role = "worker"
	Watcher     Role = "watcher" // may only ask for the status of runs
)

const domain = ".metrix"

// The files of a folder of credentials, named as in a Secret of Kubernetes for TLS.
const (
	authorityFile   = "ca.crt"
	certificateFile = "tls.crt"
	keyFile         = "tls.key"
)

// Usage is the help text of the flag --tls.
const Usage = "folder with the certificates of this process (ca.crt, tls.crt, tls.key), which metrix certs makes (default: no encryption)"

// Credentials are the certificate, key and authority of this process. A nil *Credentials encrypts nothing. The folder is read again
// for every new connection, so replaced certificates need no restart.
type Credentials struct {
	role   Role
	folder string
	last   atomic.Pointer[identity] // the last valid contents of the folder
}

// identity is the parsed contents of a folder of credentials.
type identity struct {
	certificate tls.Certificate
	authority   *x509.CertPool
}

// Load reads credentials from a folder, and checks that they are for one of the roles. It returns nil if folder is empty.
func Load(folder string, roles ...Role) (*Credentials, error) {
	if folder == "" {
		return nil, nil
	}
	id, err := read(folder)
	if err != nil {
		return nil, fmt.Errorf("--tls %s: %w; give a folder that metrix certs has made", folder, err)
	}
	for _, role := range roles {
		if id.certificate.Leaf.VerifyHostname(string(role)+domain) == nil {
			c := &Credentials{role: role, folder: folder}
			c.last.Store(id)
			return c, nil
		}
	}
	return nil, fmt.Errorf("--tls %s: the certificate is for %s, but this process is a %s; give the folder of that role",
		folder, cmp.Or(strings.Join(id.certificate.Leaf.DNSNames, ", "), "no DNS name"), roles[0])
}

func read(folder string) (*identity, error) {
	id := &identity{authority: x509.NewCertPool()}
	authority, err := os.ReadFile(filepath.Join(folder, authorityFile))
	if err != nil {
		return nil, err
	}
	if !id.authority.AppendCertsFromPEM(authority) {
		return nil, fmt.Errorf("%s holds no certificate", authorityFile)
	}
	id.certificate, err = tls.LoadX509KeyPair(filepath.Join(folder, certificateFile), filepath.Join(folder, keyFile))
	return id, err
}

// currentIdentity reads the folder again. While its files are being replaced, it returns the last consistent identity.
func (c *Credentials) currentIdentity() *identity {
	if id, err := read(c.folder); err == nil && id.certificate.Leaf.VerifyHostname(string(c.role)+domain) == nil {
		c.last.Store(id)
	}
	return c.last.Load()
}

// With returns the TLS configuration, for either end, of a connection with a process of role peer; nil if c is nil. The authority may
// change, so VerifyConnection checks the other end's certificate in place of crypto/tls, which would keep the first authority.
func (c *Credentials) With(peer Role) *tls.Config {
	if c == nil {
		return nil
	}
	name := string(peer) + domain
	own := func() (*tls.Certificate, error) { return &c.currentIdentity().certificate, nil }
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: name,
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return own() },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own() },
		InsecureSkipVerify:   true, ClientAuth: tls.RequireAnyClientCert,
		VerifyConnection: func(s tls.ConnectionState) error {
			return verify(s.PeerCertificates, c.currentIdentity().authority, name)
		},
	}
}

// verify checks that the first certificate of a chain is valid now, is signed by the authority, and has the given DNS name.
func verify(chain []*x509.Certificate, authority *x509.CertPool, name string) error {
	if len(chain) == 0 {
		return errors.New("the other end has no certificate")
	}
	o := x509.VerifyOptions{
		Roots: authority, Intermediates: x509.NewCertPool(), DNSName: name,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	if _, err := chain[0].Verify(o); err != nil {
		return fmt.Errorf("the certificate of the other end: %w", err)
	}
	return nil
}

// NATS returns the options of a connection to the NATS server. Replies go to an inbox prefix of the role, which no other role
// may read.
func (c *Credentials) NATS() []nats.Option {
	if c == nil {
		return nil
	}
	return []nats.Option{nats.Secure(c.With(NATS)), nats.CustomInboxPrefix("_INBOX_" + string(c.role))}
}
