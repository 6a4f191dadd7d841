package cli

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/natsd"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/internal/testenv/proxytest"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

// servers are a NATS server that can fall silent and one that stays, and their URLs with a token.
func servers(t *testing.T) (*proxytest.Proxy, string) {
	var addresses []string
	for range 2 {
		server, err := natsd.Start(natsd.Options{})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, server.Close()) })
		addresses = append(addresses, strings.TrimPrefix(server.URL(), "nats://"))
	}
	first, err := proxytest.New(addresses[0])
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, first.Close()) })
	return first, fmt.Sprintf("nats://secret@%s,nats://secret@%s", first.Addr(), addresses[1])
}

// A connection leaves a server that has fallen silent for the next of the list, whether it only listens or
// has more to write than the way to the server holds.
func TestASilentServerIsLeft(t *testing.T) {
	for name, payload := range map[string]int{"listening": 0, "writing": 1 << 20} {
		t.Run(name, func(t *testing.T) {
			first, urls := servers(t)
			nc, err := ConnectNATS(urls, "test", nats.DontRandomize(), nats.RetryOnFailedConnect(true),
				nats.PingInterval(20*time.Millisecond), nats.FlusherTimeout(100*time.Millisecond))
			require.NoError(t, err)
			defer nc.Close()
			first.Freeze() // on a busy machine, the connection may have left already
			for payload > 0 && err == nil && nc.ConnectedAddr() == first.Addr() {
				err = nc.Publish("test", make([]byte, payload))
			}
			require.Eventually(t, func() bool { return strings.HasSuffix(urls, "@"+nc.ConnectedAddr()) }, time.Minute, 5*time.Millisecond)
		})
	}
}

// What ConnectNATS asks of every connection adds up to the 5 seconds that are promised.
func TestSilenceIsNoticedWithinFiveSeconds(t *testing.T) {
	_, urls := servers(t)
	nc, err := ConnectNATS(urls, "test", nats.Timeout(time.Minute))
	require.NoError(t, err)
	defer nc.Close()
	o := nc.Opts
	require.LessOrEqual(t, time.Duration(o.MaxPingsOut+1)*o.PingInterval+o.FlusherTimeout, 5*time.Second)
	require.Negative(t, o.MaxReconnect, "it tries for ever")
}

// A process that is started before its server waits for it, says so once, and can be stopped meanwhile.
func TestTheFirstConnectionWaits(t *testing.T) {
	port := proxytest.Reserve(t).Port
	url := fmt.Sprintf("nats://secret@127.0.0.1:%d", port)

	said := make(chan string, 8)
	say := func(text string, args ...any) { said <- text + fmt.Sprint(args...) }
	ended := make(chan error)
	wait := func(ctx context.Context) {
		nc, err := AwaitNATS(ctx, say, url, "test")
		if err == nil {
			nc.Close()
		}
		ended <- err
	}
	ctx, stop := context.WithCancel(t.Context())
	go wait(ctx)
	text := <-said
	assert.Contains(t, text, "waiting for NATS")
	assert.Contains(t, text, fmt.Sprint("127.0.0.1:", port))
	assert.NotContains(t, text, "secret")
	stop()
	require.ErrorIs(t, <-ended, ErrInterrupted)

	go wait(t.Context())
	<-said
	server, err := natsd.Start(natsd.Options{Port: port})
	require.NoError(t, err)
	defer server.Close()
	require.NoError(t, <-ended)
	require.Empty(t, said, "it is said once")
}

// No error quotes the token that stands in the URL.
func TestNoErrorQuotesTheToken(t *testing.T) {
	for _, urls := range []string{"nats://secret@127.0.0.1:1", "127.0.0.1:1,secret@127.0.0.1:1", "nats://secret@127.0.0.1:one", "nats://secret@no host"} {
		_, err := ConnectNATS(urls, "test", nats.Timeout(time.Minute))
		require.ErrorContains(t, err, "--nats")
		require.NotContains(t, err.Error(), "secret")
	}
}
