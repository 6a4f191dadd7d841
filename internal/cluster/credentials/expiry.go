package credentials

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"
)

// A certificate is expiring in the last quarter of its life, but no earlier than mostNotice before its end. By default, cert-manager
// renews one when a third is left.
const (
	noticeShare = 4 // divides the lifetime
	mostNotice  = 30 * 24 * time.Hour
)

// Watch checks the certificate every lookEvery, and repeats an unchanged warning every warnEvery.
const (
	lookEvery = time.Minute
	warnEvery = 24 * time.Hour
)

// firstToExpire returns the certificate that expires first, among a chain and its root. The chain begins with the certificate of a
// process, the leaf, and lacks the root. Verifying it against id.authority, the roots that this process trusts, serves only to find
// that root. If none is found, only the chain counts.
func (id *identity) firstToExpire(chain []*x509.Certificate) *x509.Certificate {
	leaf := chain[0]
	options := x509.VerifyOptions{
		Roots: id.authority, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
		// Certificates are backdated, so this is when the leaf was made. An authority that has expired since is then found, too.
		CurrentTime: leaf.NotBefore.Add(backdating),
	}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	verified, _ := leaf.Verify(options) // a connection attempt reports any error
	if len(verified) > 0 {
		chain = verified[0]
	}
	earliest := leaf
	for _, c := range chain {
		if c.NotAfter.Before(earliest.NotAfter) {
			earliest = c
		}
	}
	return earliest
}

// ownFirstToExpire returns the certificate that expires first, among this process's own and its authorities.
func (c *Credentials) ownFirstToExpire() *x509.Certificate {
	id := c.currentIdentity() // This reads the files again, so a renewal is noticed.
	chain := []*x509.Certificate{id.certificate.Leaf}
	// Certificate has the encoded chain, whose first entry is the leaf.
	for _, der := range id.certificate.Certificate[1:] {
		if intermediate, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, intermediate)
		}
	}
	return id.firstToExpire(chain)
}

// warningOf is a clause with the remedy if a certificate is expiring or has expired, and otherwise empty. subject names the leaf, such
// as "the worker certificate", even if the certificate is its authority's.
func warningOf(cert *x509.Certificate, subject string) string {
	timeLeft := time.Until(cert.NotAfter)
	if timeLeft > min(mostNotice, cert.NotAfter.Sub(cert.NotBefore)/noticeShare) {
		return ""
	}
	remedy := "renew the certificates"
	if cert.IsCA {
		subject, remedy = "the authority of "+subject, "make new certificates"
	}
	date := cert.NotAfter.UTC().Format("2006-01-02 15:04 MST")
	state := fmt.Sprintf("expires on %s, after which new connections fail", date)
	if timeLeft <= 0 {
		state = fmt.Sprintf("expired on %s, so new connections fail", date)
	}
	return fmt.Sprintf("%s %s; %s (metrix help docs/guides/control-plane.md)", subject, state, remedy)
}

// Warning returns a clause for the user if the certificate of this process is expiring, and otherwise "". Here and below, c is nil
// for a process without certificates.
func (c *Credentials) Warning() string {
	if c == nil {
		return ""
	}
	return warningOf(c.ownFirstToExpire(), "the "+string(c.role)+" certificate")
}

// ServerWarning is Warning for the certificate with which a NATS server has answered. It sees the certificate of the handshake, so
// it misses a renewal since the connection was made.
func (c *Credentials) ServerWarning(nc *nats.Conn) string {
	state, err := nc.TLSConnectionState()
	if c == nil || err != nil || len(state.PeerCertificates) == 0 {
		return ""
	}
	return warningOf(c.currentIdentity().firstToExpire(state.PeerCertificates), "the NATS server's certificate")
}

// Watch exports the expiry of this process's certificate as metrics, and passes Warning to warn, until stop is called.
func (c *Credentials) Watch(warn func(text string, args ...any)) (stop func(), err error) {
	if c == nil {
		return func() {}, nil
	}
	gauges, err := c.registerGauges()
	if err != nil {
		return nil, fmt.Errorf("metrics of the certificate: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() {
		var lastWarning string
		var warnedAt time.Time
		for ctx.Err() == nil {
			text := c.Warning()
			if text != "" && (text != lastWarning || time.Since(warnedAt) >= warnEvery) {
				warn(text)
				lastWarning, warnedAt = text, time.Now()
			}
			select {
			case <-ctx.Done():
			case <-time.After(lookEvery):
			}
		}
	})
	return func() {
		cancel()
		watching.Wait()
		_ = gauges.Unregister() // the process ends
	}, nil
}

// registerGauges registers the two gauges of Watch: when the certificate expires, and whether that is near.
func (c *Credentials) registerGauges() (metric.Registration, error) {
	m := otel.Meter("github.com/metrixml/metrix/internal/cluster/credentials")
	expiryGauge, errExpiry := m.Int64ObservableGauge("metrix.certificate.expiry", metric.WithUnit("s"),
		metric.WithDescription("Unix time at which the certificate of this process or its authority expires."))
	expiringGauge, errExpiring := m.Int64ObservableGauge("metrix.certificate.expiring",
		metric.WithDescription("1 if that expiry is near or past, otherwise 0."))
	if err := errors.Join(errExpiry, errExpiring); err != nil {
		return nil, err
	}
	return m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(expiryGauge, c.ownFirstToExpire().NotAfter.Unix())
		isNear := int64(0)
		if c.Warning() != "" {
			isNear = 1
		}
		o.ObserveInt64(expiringGauge, isNear)
		return nil
	}, expiryGauge, expiringGauge)
}
