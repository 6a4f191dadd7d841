package serve

import (
	"bytes"
	"crypto/tls"
	"log/slog"
	"sync"
	"time"
)

// certificate is a TLS certificate whose files are renewed while the server runs.
type certificate struct {
	certFile, keyFile string

	mu      sync.Mutex
	pair    *tls.Certificate // last certificate whose two files belonged together
	readAt  time.Time        // when the files were last read
	failure string           // error of the last reading; empty if it succeeded
}

// TLSConfig returns a configuration whose certificate is reloaded for new connections, at most once in a pollInterval.
func TLSConfig(certFile, keyFile string) (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	c := &certificate{certFile: certFile, keyFile: keyFile, pair: &pair, readAt: time.Now()}
	return &tls.Config{GetCertificate: c.current}, nil
}

func (c *certificate) current(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.readAt) < pollInterval {
		return c.pair, nil
	}
	c.readAt = time.Now()
	pair, err := tls.LoadX509KeyPair(c.certFile, c.keyFile)
	if err != nil {
		if c.failure != err.Error() {
			slog.Warn("the files of --cert and --key cannot be used, so the previous certificate stays", "err", err)
		}
		c.failure = err.Error()
		return c.pair, nil
	}
	if !bytes.Equal(pair.Certificate[0], c.pair.Certificate[0]) {
		slog.Info("a renewed certificate is in use", "file", c.certFile)
	}
	c.pair, c.failure = &pair, ""
	return c.pair, nil
}
