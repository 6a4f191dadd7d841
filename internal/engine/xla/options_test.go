package xla

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
)

// Workers with other libraries or options of XLA are told apart, and do not share compiled programs.
func TestVersion(t *testing.T) {
	t.Setenv("XLA_FLAGS", "")
	p := &Plugin{Path: "xla_cuda_plugin.so", root: t.TempDir()}
	for _, name := range []string{"jax_cuda12_pjrt-0.12.0.1", "nvidia_cublas-13.0.2.14", "nvidia_cuda_nvcc_cu12-12.9.86", "nvidia_cudnn_cu12-9.10.2.21", "nvidia_cudnn_frontend-1.9.0"} {
		require.NoError(t, os.Mkdir(filepath.Join(p.root, name+".dist-info"), 0o755))
	}
	require.Equal(t, "cuda 12090 [pjrt 0.12.0.1, cublas 13.0.2.14, nvcc 12.9.86, cudnn 9.10.2.21]", p.version("cuda\n12090", ""))
	require.Equal(t, "cpu", (&Plugin{Path: "pjrt_c_api_cpu_plugin.so", root: p.root}).version("cpu", ""))

	plain := available(t, engine.F32).(*device)
	t.Setenv("XLA_FLAGS", "--xla_cpu_enable_fast_math=false")
	other := available(t, engine.F32).(*device)
	require.NotEqual(t, plain.cachePath("text"), other.cachePath("text"))
	require.Contains(t, other.Description(), "XLA_FLAGS")
}

// A file in XLA_FLAGS counts by its contents. Runs of 0.7.0, which stored the checksum of its name, still continue.
func TestAFileOfFlagsCountsByItsContents(t *testing.T) {
	with := func(value string) engine.Engine {
		t.Setenv("XLA_FLAGS", value)
		return available(t, engine.F32)
	}
	const exact, fast = "--xla_cpu_enable_fast_math=false", "--xla_cpu_enable_fast_math=true"
	want := with(exact).Description()
	file := filepath.Join(t.TempDir(), "flags")
	require.NoError(t, os.WriteFile(file, []byte(exact+"\n"), 0o600))
	fromFile := with(file)
	require.Equal(t, want, fromFile.Description())
	checksum := func(text string) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(text))) }
	require.Contains(t, want, checksum(exact))
	require.Contains(t, engine.Descriptions(fromFile), strings.Replace(want, checksum(exact), checksum(file), 1))

	require.NoError(t, os.WriteFile(file, []byte(fast), 0o600))
	require.NotContains(t, engine.Descriptions(with(file)), want)
}

func TestTheAllocatorIsNoFlagOfTheUser(t *testing.T) {
	for value, want := range map[string]string{withoutVMM: "", "--own " + withoutVMM: "--own", "--own": "--own"} {
		t.Setenv("XLA_FLAGS", value)
		got, err := userFlags()
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}
