package cli

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/credentials"
)

// serve starts a NATS server with options that the test may change.
func serve(t *testing.T, o *server.Options) *server.Server {
	o.Host, o.NoSigs, o.NoLog = "127.0.0.1", true, true
	if o.Port == 0 {
		o.Port = server.RANDOM_PORT
	}
	s, err := server.NewServer(o)
	require.NoError(t, err)
	s.Start()
	t.Cleanup(func() { s.Shutdown(); s.WaitForShutdown() })
	require.True(t, s.ReadyForConnections(time.Minute))
	return s
}

// counter is a dialer that tells of every attempt.
type counter struct{ dials chan struct{} }

func (c counter) Dial(network, address string) (net.Conn, error) {
	select {
	case c.dials <- struct{}{}:
	default:
	}
	return net.DialTimeout(network, address, dialTimeout)
}

// A server whose configuration has a wrong password for a while refuses its clients again and again. They come back when
// it is mended, and have said once why they could not. Who begins with a wrong password is refused at once.
func TestAServerThatRefusesItsClientsForAWhile(t *testing.T) {
	s := serve(t, &server.Options{Username: "m", Password: "right"})
	said := make(chan string, 64)
	say := func(text string, args ...any) { said <- text + fmt.Sprint(args...) }
	url := "nats://m:right@" + s.Addr().String()
	dials := counter{make(chan struct{}, 1)}
	nc, err := AwaitNATS(t.Context(), say, url, "test", nats.SetCustomDialer(dials))
	require.NoError(t, err)
	defer nc.Close()
	again := nc.StatusChanged(nats.CONNECTED)
	reload := func(password string) {
		require.NoError(t, s.ReloadOptions(&server.Options{Host: "127.0.0.1", Port: s.Addr().(*net.TCPAddr).Port, NoSigs: true, NoLog: true, Username: "m", Password: password}))
	}
	reload("mistaken")
	for range 5 {
		<-dials.dials
	}
	_, err = AwaitNATS(t.Context(), say, url, "other")
	require.ErrorIs(t, err, nats.ErrAuthorization)
	reload("right")
	<-again
	refusals := 0
	for text := ""; !strings.Contains(text, "connected to NATS again"); text = <-said {
		// The server's word arrives just before or just after the connection is lost.
		if strings.Contains(strings.ToLower(text), "authorization violation") && !strings.Contains(text, "is lost") {
			refusals++
		}
	}
	require.Equal(t, 1, refusals, "it is said once")
}

// Certificates are replaced while a client is connected, the server's first. The client says that it does not know the
// authority, and connects once it has its own new ones, without a restart.
func TestReplacedCertificates(t *testing.T) {
	dir, renewed := filepath.Join(t.TempDir(), "certs"), filepath.Join(t.TempDir(), "certs")
	require.NoError(t, credentials.Issue(dir))
	require.NoError(t, credentials.Issue(renewed))
	load := func(role credentials.Role) *credentials.Credentials {
		c, err := credentials.Load(filepath.Join(dir, string(role)), role)
		require.NoError(t, err)
		return c
	}
	replace := func(role string) {
		for _, file := range []string{"ca.crt", "tls.crt", "tls.key"} {
			data, err := os.ReadFile(filepath.Join(renewed, role, file))
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(filepath.Join(dir, role, file), data, 0o600))
		}
	}
	s := serve(t, &server.Options{TLSConfig: load(credentials.NATS).With(credentials.Worker), TLSTimeout: 20})
	said := make(chan string, 64)
	say := func(text string, args ...any) { said <- text + fmt.Sprint(args...) }
	nc, err := AwaitNATS(t.Context(), say, s.ClientURL(), "test", load(credentials.Worker).NATS()...)
	require.NoError(t, err)
	defer nc.Close()
	again := nc.StatusChanged(nats.CONNECTED)

	replace("nats")
	require.NoError(t, nc.ForceReconnect())
	for text := ""; !strings.Contains(text, "unknown authority"); {
		text = <-said
	}
	replace("worker")
	<-again
}

// A context ends with a connection that is closed for good, and says so.
func TestWhileOpen(t *testing.T) {
	s := serve(t, &server.Options{})
	nc, err := ConnectNATS(s.ClientURL(), "test", nats.Timeout(time.Minute))
	require.NoError(t, err)
	ctx, cancel := WhileOpen(t.Context(), nc)
	defer cancel()
	nc.Close()
	<-ctx.Done()
	require.ErrorIs(t, context.Cause(ctx), ErrClosed)
}
