package cli

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/natsd"
	"github.com/metrixml/metrix/internal/testenv/proxytest"
)

// farAway is GuardNATS for a client to which all servers are on other machines.
func farAway(o *nats.Options) error {
	o.CustomDialer = &guardedDialer{isOwn: func(net.IP) bool { return false }}
	return nil
}

func startNATS(t *testing.T, options natsd.Options) *natsd.Server {
	server, err := natsd.Start(options)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Close()) })
	return server
}

func TestOnlyALocalServerNeedsNoTLS(t *testing.T) {
	url := startNATS(t, natsd.Options{}).URL()
	nc, err := ConnectNATS(url, "test", GuardNATS(false, "")...)
	require.NoError(t, err)
	nc.Close()

	down := "nats://" + proxytest.Reserve(t).String()
	for _, urls := range []string{url, url + "," + down, down + "," + url} {
		_, err := AwaitNATS(t.Context(), func(string, ...any) {}, urls, "test", farAway, nats.DontRandomize())
		require.ErrorIs(t, err, ErrUnencrypted, urls)
		require.ErrorContains(t, err, "add --insecure")
		require.Equal(t, ExitUsage, ExitCode(err))
	}
}

func TestOnlyAnExplicitChoiceLiftsTheGuard(t *testing.T) {
	for transport, guarded := range map[Transport]bool{"": true, TransportTLS: true, TransportNATS: true, TransportTCP: false, TransportNCCL: false} {
		require.Equal(t, guarded, len(GuardNATS(false, transport)) > 0, transport)
		require.Empty(t, GuardNATS(true, transport))
	}
}

// The client may only come to use TLS because the server asks for it.
func TestARemoteServerWithTLSIsUsed(t *testing.T) {
	web := httptest.NewTLSServer(nil)
	defer web.Close()
	url := startNATS(t, natsd.Options{TLS: web.TLS.Clone()}).URL()
	trust := func(o *nats.Options) error {
		o.TLSConfig = web.Client().Transport.(*http.Transport).TLSClientConfig
		return nil
	}
	nc, err := ConnectNATS(url, "test", farAway, trust)
	require.NoError(t, err)
	defer nc.Close()
	require.NoError(t, nc.Flush())
}

func TestAFailoverDoesNotTurnToAnUnencryptedServer(t *testing.T) {
	first, second := startNATS(t, natsd.Options{}), startNATS(t, natsd.Options{})
	var dialed atomic.Int32
	onlyFirstIsOwn := nats.SetCustomDialer(&guardedDialer{isOwn: func(net.IP) bool { return dialed.Add(1) == 1 }})
	reasons := make(chan string, 100)
	say := func(_ string, args ...any) { reasons <- fmt.Sprint(args...) }
	nc, err := AwaitNATS(t.Context(), say, first.URL()+","+second.URL(), "test", onlyFirstIsOwn, nats.DontRandomize())
	require.NoError(t, err)
	defer nc.Close()
	require.NoError(t, first.Close())
	for {
		select {
		case reason := <-reasons:
			require.False(t, nc.IsConnected())
			if strings.Contains(reason, "add --insecure") {
				return
			}
		case <-time.After(time.Minute):
			t.Fatal("the refusal is not told")
		}
	}
}
