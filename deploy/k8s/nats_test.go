package k8s

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/credentials"
)

// natsOptions reads the configuration of the NATS servers of a kustomization, in a folder with the certificates of
// a NATS server, as its container does. certs is the folder with the certificates of all roles.
func natsOptions(t *testing.T, m *manifests) (opts *server.Options, certs string) {
	t.Helper()
	w := m.find(t, "nats")
	certs, config := filepath.Join(t.TempDir(), "certs"), t.TempDir()
	require.NoError(t, credentials.Issue(certs))
	for name, text := range m.configMaps[w.pod.Volumes[0].ConfigMap.Name].Data {
		require.NoError(t, os.WriteFile(filepath.Join(config, name), []byte(text), 0o600))
	}
	t.Chdir(filepath.Join(certs, "nats"))
	t.Setenv("POD_NAME", "nats-0")
	opts, err := server.ProcessConfigFile(filepath.Join(config, "nats.conf"))
	require.NoError(t, err)
	return opts, certs
}

// here lets a server of a kustomization run in this process, on a free port.
func here(opts *server.Options) *server.Options {
	opts.Host, opts.Port, opts.HTTPPort, opts.PidFile = "127.0.0.1", -1, -1, ""
	opts.NoSigs, opts.NoLog, opts.Routes = true, true, nil
	if opts.Cluster.Port != 0 {
		opts.Cluster.Host, opts.Cluster.Port = "127.0.0.1", -1
	}
	return opts
}

// serveNATS starts a server of a kustomization.
func serveNATS(t *testing.T, root string) (url, certs string) {
	t.Helper()
	opts, certs := natsOptions(t, render(t, root))
	return "nats://" + start(t, opts).Addr().String(), certs
}

func start(t *testing.T, opts *server.Options) *server.Server {
	t.Helper()
	s, err := server.NewServer(here(opts))
	require.NoError(t, err)
	s.Start()
	t.Cleanup(func() { s.Shutdown(); s.WaitForShutdown() })
	require.True(t, s.ReadyForConnections(time.Minute))
	return s
}

// connect opens a connection in a role.
func connect(t *testing.T, url, certs string, role credentials.Role) *nats.Conn {
	t.Helper()
	c, err := credentials.Load(filepath.Join(certs, string(role)), role)
	require.NoError(t, err)
	silent := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	nc, err := cli.ConnectNATS(url, "test", append(c.NATS(), silent, nats.Timeout(time.Minute))...)
	require.NoError(t, err)
	t.Cleanup(nc.Close)
	return nc
}

// The server of the image is the server we are tested with, and it must accept the file.
func TestNATSReadsItsConfiguration(t *testing.T) {
	eachRoot(t, func(t *testing.T, m *manifests) {
		opts, _ := natsOptions(t, m)
		assert.Equal(t, int32(8<<20), opts.MaxPayload)
		assert.True(t, opts.TLSMap, "clients are known by their certificates")

		w := m.find(t, "nats")
		assert.Equal(t, "nats:"+server.VERSION+"-alpine", w.pod.Containers[0].Image)
		ports := w.ports()
		assert.Equal(t, ports["client"], int32(opts.Port))
		assert.Equal(t, ports["monitor"], int32(opts.HTTPPort))
		if w.replicas == 1 {
			assert.Empty(t, opts.Routes)
			return
		}
		assert.Equal(t, ports["cluster"], int32(opts.Cluster.Port))
		headless := m.statefulSets["nats"].Spec.ServiceName
		require.Len(t, opts.Routes, int(w.replicas))
		for i, route := range opts.Routes {
			assert.Equal(t, fmt.Sprintf("nats-%d.%s:%d", i, headless, opts.Cluster.Port), route.Host)
			host, _, _ := strings.Cut(route.Host, ":")
			assert.NoError(t, opts.Cluster.TLSConfig.Certificates[0].Leaf.VerifyHostname(host), "a server must have the name by which the others reach it")
		}
	})
}

// The files must reach the paths that the command names.
func TestNATSContainerIsGivenItsConfiguration(t *testing.T) {
	eachRoot(t, func(t *testing.T, m *manifests) {
		w := m.find(t, "nats")
		c := w.pod.Containers[0]
		assert.Contains(t, c.Command, filepath.Join(c.VolumeMounts[0].MountPath, "nats.conf"))
		config := m.configMaps[w.pod.Volumes[0].ConfigMap.Name]
		require.NotNil(t, config)
		assert.Contains(t, config.Data, "nats.conf")
		assert.True(t, strings.HasPrefix(config.Name, "nats-config-"), "a changed file must roll the servers")
	})
}

// A server that reads replaced certificates keeps its clients, and lets in others.
func TestNATSReadsItsCertificatesAgain(t *testing.T) {
	opts, certs := natsOptions(t, render(t, "base"))
	file := opts.ConfigFile
	s := start(t, opts)
	url := "nats://" + s.Addr().String()
	before := connect(t, url, certs, credentials.Worker)
	require.NoError(t, credentials.Renew(certs, time.Hour))
	again, err := server.ProcessConfigFile(file)
	require.NoError(t, err)
	require.NoError(t, s.ReloadOptions(here(again)))
	after := connect(t, url, certs, credentials.Coordinator)
	for _, nc := range []*nats.Conn{before, after} {
		require.NoError(t, nc.Flush())
		require.Zero(t, nc.Stats().Reconnects)
	}
	state, err := after.TLSConnectionState()
	require.NoError(t, err)
	require.Less(t, time.Until(state.PeerCertificates[0].NotAfter), time.Hour)
}

// Nobody without a certificate gets in, and each role may do its own work only.
func TestNATSKnowsTheRoles(t *testing.T) {
	url, certs := serveNATS(t, "base")
	_, err := nats.Connect(url)
	require.Error(t, err)
	strangers := filepath.Join(t.TempDir(), "strangers")
	require.NoError(t, credentials.Issue(strangers))
	stranger, err := credentials.Load(filepath.Join(strangers, "worker"), credentials.Worker)
	require.NoError(t, err)
	_, err = nats.Connect(url, stranger.NATS()...)
	require.Error(t, err, "a certificate of another authority")

	find, command, query := api.SubjectFind("g"), api.Subject("g", "c0", "command"), api.Subject("g", "c0", "query")
	plan, course, ring := api.SubjectPlan("g", "r"), api.SubjectNews("g", "r", api.NewsCourse), "metrix.r.ring.1.0.1"
	type may struct{ publish, subscribe []string }
	subjects := []string{find, command, query, plan, course, ring, "_INBOX_coordinator.x", "_INBOX_worker.x", "_INBOX_watcher.x", "_INBOX.x", "$SYS.x", ">"}
	for role, may := range map[credentials.Role]may{
		credentials.Coordinator: {
			publish:   []string{find, command, query, plan, "_INBOX_coordinator.x", "_INBOX_worker.x", "_INBOX_watcher.x"},
			subscribe: []string{find, command, query, plan, course, "_INBOX_coordinator.x"},
		},
		credentials.Worker:  {publish: []string{find, command, query, course, ring}, subscribe: []string{plan, ring, "_INBOX_worker.x"}},
		credentials.Watcher: {publish: []string{find, query}, subscribe: []string{"_INBOX_watcher.x"}},
	} {
		nc := connect(t, url, certs, role)
		require.Equal(t, int64(8<<20), nc.MaxPayload())
		allowed := func(what, subject string) bool {
			require.NoError(t, nc.Flush()) // what the server refuses it says before it answers
			err := nc.LastError()
			return err == nil || !strings.Contains(err.Error(), fmt.Sprintf("%s to %q", what, subject))
		}
		for _, subject := range subjects {
			if subject != ">" {
				require.NoError(t, nc.Publish(subject, nil))
				assert.Equal(t, slices.Contains(may.publish, subject), allowed("Publish", subject), "%s publishes to %s", role, subject)
			}
			_, err := nc.SubscribeSync(subject)
			require.NoError(t, err)
			assert.Equal(t, slices.Contains(may.subscribe, subject), allowed("Subscription", subject), "%s subscribes to %s", role, subject)
		}
	}
}
