package credentials

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// shake connects two processes, each of which expects a role of the other, and returns what they make of it.
func shake(t *testing.T, server, client *Credentials, expectedClient, expectedServer Role) (serverErr, clientErr error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0") // a net.Pipe holds up an end that refuses before it has read all
	require.NoError(t, err)
	b, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	a, err := l.Accept()
	require.NoError(t, errors.Join(err, l.Close()))
	done := make(chan error, 1)
	go func() {
		c := tls.Server(a, server.With(expectedClient))
		_, err := c.Write([]byte("ready")) // the client learns of a refusal when it reads
		done <- err
		_ = a.Close()
	}()
	_, clientErr = tls.Client(b, client.With(expectedServer)).Read(make([]byte, 5))
	_ = b.Close()
	return <-done, clientErr
}

func TestBothEndsCheckTheRole(t *testing.T) {
	dirs := [2]string{filepath.Join(t.TempDir(), "certs"), filepath.Join(t.TempDir(), "strangers")}
	load := func(dir string, role Role) *Credentials {
		c, err := Load(filepath.Join(dir, string(role)), role)
		require.NoError(t, err)
		return c
	}
	for _, dir := range dirs {
		require.NoError(t, Issue(dir))
	}
	coordinator, worker := load(dirs[0], Coordinator), load(dirs[0], Worker)

	serverErr, clientErr := shake(t, coordinator, coordinator, Coordinator, Coordinator)
	require.NoError(t, serverErr)
	require.NoError(t, clientErr)

	serverErr, _ = shake(t, coordinator, worker, Coordinator, Coordinator)
	require.ErrorContains(t, serverErr, "worker.metrix, not coordinator.metrix")
	_, clientErr = shake(t, worker, coordinator, Coordinator, Coordinator)
	require.ErrorContains(t, clientErr, "worker.metrix, not coordinator.metrix")
	serverErr, clientErr = shake(t, coordinator, load(dirs[1], Coordinator), Coordinator, Coordinator)
	require.Error(t, serverErr)
	require.ErrorContains(t, clientErr, "unknown authority")
}

// Renewed certificates and those before them are of one cluster, until these end.
func TestRenewedCertificates(t *testing.T) {
	dir, old := filepath.Join(t.TempDir(), "certs"), filepath.Join(t.TempDir(), "old")
	require.NoError(t, Issue(dir))
	require.NoError(t, os.CopyFS(old, os.DirFS(filepath.Join(dir, "worker"))))
	before, err := Load(old, Worker)
	require.NoError(t, err)
	now, err := Load(filepath.Join(dir, "worker"), Worker)
	require.NoError(t, err)
	require.NoError(t, Renew(dir, time.Hour))
	require.NotEqual(t, before.currentIdentity().certificate.Leaf.SerialNumber, now.currentIdentity().certificate.Leaf.SerialNumber)
	for _, ends := range [][2]*Credentials{{now, before}, {before, now}} {
		serverErr, clientErr := shake(t, ends[0], ends[1], Worker, Worker)
		require.NoError(t, errors.Join(serverErr, clientErr))
	}
	require.NoError(t, Renew(dir, -time.Minute))
	_, clientErr := shake(t, now, before, Worker, Worker)
	require.ErrorContains(t, clientErr, "expired")
	require.NoError(t, os.RemoveAll(filepath.Join(dir, authorityFolder)))
	require.ErrorContains(t, Renew(dir, time.Hour), "make new ones in another folder")
}

func TestWrongFolders(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs")
	require.NoError(t, Issue(dir))
	require.ErrorContains(t, Issue(dir), "is not an empty folder")

	none, err := Load("", Worker)
	require.NoError(t, err)
	require.Nil(t, none)
	require.Nil(t, none.With(NATS))
	require.Empty(t, none.NATS())

	_, err = Load(filepath.Join(dir, "worker"), Coordinator)
	require.ErrorContains(t, err, "the certificate is for worker.metrix, but this process is a coordinator")
	_, err = Load(dir, Worker)
	require.ErrorContains(t, err, "give a folder that metrix certs has made")
	require.NoError(t, os.WriteFile(filepath.Join(dir, "worker", "ca.crt"), []byte("nothing"), 0o600))
	_, err = Load(filepath.Join(dir, "worker"), Worker)
	require.ErrorContains(t, err, "ca.crt holds no certificate")
}
