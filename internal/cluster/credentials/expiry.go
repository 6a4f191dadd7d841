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
	noticeShare = 4
	mostNotice  = 30 * 24 * time.Hour
)

// Watch checks the certificate every lookEvery, and repeats an unchanged warning every warnEvery.
const (
	lookEvery = time.Minute
	warnEvery = 24 * time.Hour
)

// firstToExpire returns the certificate that expires first, among a chain and its authorities. The chain begins with the certificate of
// a process, and lacks the root. Verifying it against the identity's authority serves only to find that root.
func (id *identity) firstToExpire(chain []*x509.Certificate) *x509.Certificate {
	leaf := chain[0]
	o := x509.VerifyOptions{
		Roots: id.authority, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
		CurrentTime: leaf.NotBefore.Add(backdating), // the time when the leaf was made, so that an expired authority is found, too
	}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	verified, _ := leaf.Verify(o) // a connection attempt reports any error
	if len(verified) > 0 {
		chain = verified[0]
	}
	first := leaf
	for _, c := range chain {
		if c.NotAfter.Before(first.NotAfter) {
			first = c
		}
	}
	return first
}

// nextToExpire returns the certificate that expires first, among this process's own and its authorities.
func (c *Credentials) nextToExpire() *x509.Certificate {
	id := c.currentIdentity()
	chain := []*x509.Certificate{id.certificate.Leaf}
	for _, der := range id.certificate.Certificate[1:] {
		if intermediate, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, intermediate)
		}
	}
	return id.firstToExpire(chain)
}

// warningOf is a clause with the remedy if a certificate is expiring or has expired, and otherwise empty.
func warningOf(c *x509.Certificate, subject string) string {
	left := time.Until(c.NotAfter)
	if left > min(mostNotice, c.NotAfter.Sub(c.NotBefore)/noticeShare) {
		return ""
	}
	remedy := "renew the certificates"
	if c.IsCA {
		subject, remedy = "the authority of "+subject, "make new certificates"
	}
	date := c.NotAfter.UTC().Format("2006-01-02 15:04 MST")
	state := fmt.Sprintf("expires on %s, after which new connections fail", date)
	if left <= 0 {
		state = fmt.Sprintf("expired on %s, so new connections fail", date)
	}
	return fmt.Sprintf("%s %s; %s (metrix help docs/guides/control-plane.md)", subject, state, remedy)
}

// Warning returns a clause for the user if the certificate of this process is expiring, and otherwise "".
func (c *Credentials) Warning() string {
	if c == nil {
		return ""
	}
	return warningOf(c.nextToExpire(), "the "+string(c.role)+" certificate")
}

// ServerWarning is Warning for the certificate with which a NATS server has answered. An older connection does not know of a renewal.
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
	metrics, err := c.observe()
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
		_ = metrics.Unregister() // the process ends
	}, nil
}

// observe registers the two gauges of Watch: when the certificate expires, and whether that is near.
func (c *Credentials) observe() (metric.Registration, error) {
	m := otel.Meter("github.com/metrixml/metrix/internal/cluster/credentials")
	end, errEnd := m.Int64ObservableGauge("metrix.certificate.expiry", metric.WithUnit("s"),
		metric.WithDescription("Unix time at which the certificate of this process or its authority expires."))
	expiring, errExpiring := m.Int64ObservableGauge("metrix.certificate.expiring",
		metric.WithDescription("1 if that expiry is near or past, otherwise 0."))
	if err := errors.Join(errEnd, errExpiring); err != nil {
		return nil, err
	}
	return m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(end, c.nextToExpire().NotAfter.Unix())
		near := int64(0)
		if c.Warning() != "" {
			near = 1
		}
		o.ObserveInt64(expiring, near)
		return nil
	}, end, expiring)
}
