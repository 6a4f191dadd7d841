package nccl

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/standin"
	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

// connected returns a communicator of two own ranks of the stand-in.
func connected(t *testing.T, o Options) *Communicator {
	standin.NewNCCL(t, "../../..").Load(t)
	library, err := Load()
	require.NoError(t, err)
	require.Equal(t, "NCCL 2.29.7", library.String())
	id, err := library.NewID()
	require.NoError(t, err)
	o.Streams = make([]uintptr, 2)
	c := library.Open(o)
	require.NoError(t, c.Connect(id, 0, 2))
	return c
}

func TestAStuckAbortIsReportedAndBlocksNobody(t *testing.T) {
	stuck := make(chan error, 1)
	c := connected(t, Options{AbortLimit: time.Millisecond, Stuck: func(err error) { stuck <- err }})
	standin.NewNCCL(t, "../../..").Fault(t, "CommAbort", 1)
	cause := errors.New("a worker is lost")
	c.Abort(cause)
	require.ErrorContains(t, <-stuck, "NCCL has not stopped within 1ms")
	require.ErrorIs(t, c.Err(), cause)
	require.ErrorContains(t, c.Close(), "this worker must end")
}

func TestAnAbortEndsTheWaitForARankThatNeverComes(t *testing.T) {
	standin.NewNCCL(t, "../../..").Load(t)
	library, err := Load()
	require.NoError(t, err)
	id, err := library.NewID()
	require.NoError(t, err)
	c := library.Open(Options{Streams: make([]uintptr, 1), AbortLimit: time.Minute})
	cause := errors.New("a worker is lost")
	time.AfterFunc(2*watchEvery, func() { c.Abort(cause) })
	require.ErrorIs(t, c.Connect(id, 0, 2), cause)
	require.NoError(t, c.Close())
}

func TestTheLogNamesTheNetwork(t *testing.T) {
	folder := t.TempDir()
	for _, c := range []struct{ level, file, want string }{
		{"", "", Sockets},
		{"warn", "", Sockets},
		{"INFO", "", ""}, // the user has the log
		{"WARN", filepath.Join(folder, "warnings"), ""},
	} {
		t.Setenv("STANDIN_NCCL_NETWORK", Sockets)
		t.Setenv(envTopics, "")
		t.Setenv(envLevel, c.level)
		t.Setenv(envFile, c.file)
		require.NoError(t, KeepLog())
		require.NoError(t, connected(t, Options{AbortLimit: time.Minute}).Close())
		require.Equal(t, c.want, Network(), "%+v", c)
	}
	t.Setenv(envFile, filepath.Join(folder, "100%%.%p"))
	const log = "a:1:2 [0] NCCL INFO Using network IB\na:1:3 [0] NCCL INFO Using network AWS Libfabric\na:1:3 [0] NCCL INFO comm 0x1\n"
	require.NoError(t, os.WriteFile(filepath.Join(folder, "100%."+strconv.Itoa(os.Getpid())), []byte(log), 0o600))
	require.Equal(t, "AWS Libfabric", Network())
}

func FuzzLastNetwork(f *testing.F) {
	f.Add("a:1:2 [0] NCCL INFO Using network IB\n")
	f.Add(" NCCL INFO Using network ")
	f.Fuzz(func(t *testing.T, log string) {
		name := lastNetwork([]byte(log))
		require.True(t, strings.Contains(log, name) && !strings.Contains(name, "\n"))
	})
}

func TestOnlyTheLogSaysThatGPUDirectIsOff(t *testing.T) {
	const (
		begin    = "a:1:2 [0]" + networkMarker + "IB\n"
		rings    = "a:1:2 [0] NCCL INFO Connected all rings, use ring PXN 0 GDR "
		disabled = "a:1:2 [0] NCCL INFO NET/IB : GPU Direct RDMA Disabled for HCA 0 'mlx5_0'\n"
		enabled  = "a:1:2 [0] NCCL INFO NET/IB : GPU Direct RDMA Enabled for HCA 1 'mlx5_1'\n"
		far      = "a:1:2 [0] NCCL INFO GPU Direct RDMA Disabled for GPU 0 / HCA 7 (distance 7 > 5)\n"
	)
	for log, want := range map[string]bool{
		"": false, begin + far: false, begin + disabled + enabled: false, begin + disabled + rings + "1\n": false,
		begin + rings + "0\n" + begin + rings + "1\n": false, begin + disabled: true, begin + enabled + rings + "0\n": true,
	} {
		require.Equal(t, want, lacksGPUDirect([]byte(log)), log)
	}
}

func TestEachWarningIsCopiedOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	t.Setenv(envFile, path)
	var w Warnings
	var text string
	for _, c := range []struct{ written, copied int }{{2, 2}, {0, 0}, {1, 1}, {80, 51}} {
		text += strings.Repeat("a:1:2 [0] NCCL INFO x\n\na:1:2 [0] a.cc:1 NCCL WARN y\n", c.written)
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		var log strings.Builder
		w.CopyTo(slog.New(slog.NewTextHandler(&log, nil)))
		require.Equal(t, c.copied, strings.Count(log.String(), "level=WARN"))
	}
}

func TestTheUsersInterfaceStays(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv(EnvInterface, "")
	t.Setenv(envConfigFile, filepath.Join(home, "named"))
	if IsSet(EnvInterface) {
		t.Skip("this machine's configuration names an interface")
	}
	write := func(name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(home, name), []byte(text), 0o600))
	}
	write("named", "#NCCL_SOCKET_IFNAME=ib\nNCCL_IB_HCA=mlx5\n")
	write(".nccl.conf", "NCCL_SOCKET_IFNAME=ib")
	require.Equal(t, "=eth1", OnlyInterface("eth1"), "the named file replaces that of the home folder")
	require.Empty(t, OnlyInterface(""))

	t.Setenv(EnvInterface, "ib")
	require.Empty(t, OnlyInterface("eth1"))
	t.Setenv(EnvInterface, "")
	write("named", "NCCL_IB_HCA=mlx5\nNCCL_SOCKET_IFNAME=ib\n")
	require.Empty(t, OnlyInterface("eth1"))
	t.Setenv(envConfigFile, "")
	require.Empty(t, OnlyInterface("eth1"))
}

func FuzzLogAndConfiguration(f *testing.F) {
	f.Add("a NCCL WARN b\n NCCL INFO Connected all rings, GDR 0")
	f.Add("NCCL_SOCKET_IFNAME=")
	f.Fuzz(func(t *testing.T, text string) {
		for _, line := range warningsIn([]byte(text)) {
			require.True(t, strings.Contains(text, line) && !strings.Contains(line, "\n"))
		}
		require.True(t, !lacksGPUDirect([]byte(text)) || strings.Contains(text, "GDR 0") || strings.Contains(text, "Disabled"))
		value, set := settingIn(text, EnvInterface)
		require.True(t, !set || strings.Contains(text, EnvInterface+"="+value))
	})
}
