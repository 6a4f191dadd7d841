package natsd_test

import (
	"bytes"
	"net"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/natsd"
	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

// One client in the process and one over TCP exchange a chunk of 1 MiB and its header.
func TestBothWaysCarryAChunk(t *testing.T) {
	s, err := natsd.Start(natsd.Options{})
	require.NoError(t, err)
	defer s.Close()
	inside, err := s.Connect()
	require.NoError(t, err)
	defer inside.Close()
	outside, err := nats.Connect(s.URL(), nats.Timeout(time.Minute))
	require.NoError(t, err)
	defer outside.Close()

	sub, err := outside.SubscribeSync("chunk")
	require.NoError(t, err)
	require.NoError(t, outside.Flush())
	chunk := bytes.Repeat([]byte{1, 2, 3, 4}, 1<<18+16)
	require.NoError(t, inside.Publish("chunk", chunk))
	m, err := sub.NextMsg(time.Minute)
	require.NoError(t, err)
	assert.True(t, bytes.Equal(chunk, m.Data))
}

func TestGivenPortIsUsedAndFreedByClose(t *testing.T) {
	s, err := natsd.Start(natsd.Options{})
	require.NoError(t, err)
	_, text, err := net.SplitHostPort(s.URL()[len("nats://"):])
	require.NoError(t, err)
	port, err := strconv.Atoi(text)
	require.NoError(t, err)
	require.NoError(t, s.Close())
	require.NoError(t, s.Close(), "a second Close is harmless")

	again, err := natsd.Start(natsd.Options{Port: port})
	require.NoError(t, err)
	assert.Equal(t, "nats://127.0.0.1:"+text, again.URL())
	require.NoError(t, again.Close())
}
