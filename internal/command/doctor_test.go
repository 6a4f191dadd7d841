package command

import (
	"bytes"
	"encoding/json"
	"runtime"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine/cuda/probe"
)

func TestDoctorSaysWhatAutoTakes(t *testing.T) {
	text, _, code, err := execute(NewMetrix(), "doctor")
	require.NoError(t, err)
	require.Equal(t, cli.ExitOK, code)
	for _, part := range []string{"processor ", "cores ", "memory ", "GPU", "OpenBLAS", "libjpeg-turbo", "engine xla", "engine cuda", "engine onednn", "engine gorgonia", "engine.name: auto with engine.precision: f32 computes on "} {
		require.Contains(t, text, part)
	}

	text, _, _, err = execute(NewMetrix(), "doctor", "--json")
	require.NoError(t, err)
	var r devices.Report
	require.NoError(t, json.Unmarshal([]byte(text), &r))
	require.Len(t, r.Engines, len(devices.Names))
	for _, e := range r.Engines { // the first that can be used
		require.NotEqual(t, e.Usable, e.Reason != "", e.Name)
		if e.Usable {
			require.Equal(t, e.Name, r.Used)
			break
		}
	}
	require.Positive(t, r.Machine.Cores)
	require.NotEmpty(t, r.OpenBLAS)
}

func TestDoctorExitCodes(t *testing.T) {
	for _, c := range []struct {
		code int
		args []string
		want string
	}{
		{cli.ExitOK, []string{"--engine", "gorgonia"}, ""},
		{cli.ExitFailure, []string{"--engine", "gorgonia", "--precision", "bf16"}, "gorgonia: it does not compute in bf16"},
		{cli.ExitFailure, []string{"--engine", "onednn", "--precision", "tf32", "--json"}, "onednn: it does not compute in tf32"},
		{cli.ExitUsage, []string{"--engine", "cudnn"}, "must be auto, xla, cuda, onednn or gorgonia"},
		{cli.ExitUsage, []string{"--precision", "f16"}, "must be f32, tf32 or bf16"},
		{cli.ExitUsage, []string{"extra"}, ""},
	} {
		text, _, code, err := execute(NewMetrix(), append([]string{"doctor"}, c.args...)...)
		require.Equal(t, c.code, code, "%v: %v", c.args, err)
		if c.want != "" {
			require.ErrorContains(t, err, c.want)
		}
		if code == cli.ExitFailure {
			require.NotEmpty(t, text, "what was found is shown all the same")
		}
	}
}

func TestMachineIsReadFromLinux(t *testing.T) {
	for _, limit := range []string{"memory.max", "memory/memory.limit_in_bytes"} {
		m := devices.ReadMachine(fstest.MapFS{
			"proc/cpuinfo":           {Data: []byte("processor\t: 0\nmodel name\t: AMD EPYC 9R14\nflags\t\t: fpu avx2 avx512f avx512_bf16\n\nprocessor\t: 1\n")},
			"proc/meminfo":           {Data: []byte("MemTotal:       32000000 kB\nMemFree:        1000 kB\nMemAvailable:   16000000 kB\n")},
			"sys/fs/cgroup/" + limit: {Data: []byte("4294967296\n")},
		})
		require.Equal(t, devices.Machine{
			Processor: "AMD EPYC 9R14", Vectors: []string{"avx2", "avx512f", "avx512_bf16"}, Cores: runtime.NumCPU(), Usable: runtime.GOMAXPROCS(0),
			MemoryBytes: 32000000 << 10, LimitBytes: 4 << 30, FreeBytes: 16000000 << 10,
		}, m)
	}
	require.Zero(t, devices.ReadMachine(fstest.MapFS{"sys/fs/cgroup/memory.max": {Data: []byte("max\n")}}).LimitBytes)
}

// What the report concludes, on machines that this one is not.
func TestVerdict(t *testing.T) {
	card := &probe.Machine{Devices: []probe.Device{{Name: "NVIDIA H100 80GB HBM3", Capability: "9.0", MemoryBytes: 80 << 30}}, CUDA: "12.8"}
	state := func(cuda, onednn bool) []devices.State {
		return []devices.State{{Name: "xla", Reason: "why not"}, {Name: "cuda", Usable: cuda, Reason: "why not"}, {Name: "onednn", Usable: onednn, Reason: "why not"}, {Name: "gorgonia", Usable: true}}
	}
	for _, c := range []struct {
		report devices.Report
		want   string
	}{
		{devices.Report{Program: devices.Program{GPU: true}, CUDA: card, Engines: state(true, true), Asked: "auto", Precision: "bf16", Used: "cuda"},
			"engine.name: auto with engine.precision: bf16 computes on cuda."},
		{devices.Report{Program: devices.Program{GPU: true}, CUDA: card, Engines: state(false, true), Asked: "auto", Precision: "f32", Used: "onednn"},
			"engine.name: auto with engine.precision: f32 computes on onednn. The GPU is not used; the line of xla above says why. The faster engine cuda cannot be used; its line above says why."},
		{devices.Report{CUDA: card, Engines: state(false, true), Asked: "auto", Precision: "f32", Used: "onednn"},
			"engine.name: auto with engine.precision: f32 computes on onednn. The GPU is not used; the line of xla above says why."},
		{devices.Report{CUDA: &probe.Machine{}, Engines: state(false, false), Asked: "auto", Precision: "f32", Used: "gorgonia"},
			"engine.name: auto with engine.precision: f32 computes on gorgonia. The faster engine onednn cannot be used; its line above says why."},
		{devices.Report{CUDA: &probe.Machine{}, Engines: state(false, true), Asked: "gorgonia", Precision: "f32", Used: "gorgonia"},
			"engine.name: gorgonia with engine.precision: f32 computes on gorgonia. onednn is faster and can be used here; engine.name: auto takes it."},
		{devices.Report{CUDA: &probe.Machine{}, Engines: state(false, true), Asked: "cuda", Precision: "f32"},
			"engine.name: cuda with engine.precision: f32 cannot be used here."},
	} {
		require.Equal(t, c.want, c.report.Verdict())
	}

	var out bytes.Buffer
	card.CuDNN, card.CuBLAS = probe.Library{Path: "/lib/libcudnn.so.9", Version: "9.10.2"}, probe.Library{Problem: "cuBLAS 12 or 13: install it"}
	m := devices.Machine{Processor: "p", Cores: 64, Usable: 8, MemoryBytes: 64 << 30, LimitBytes: 8 << 30, FreeBytes: 4 << 30}
	out.WriteString(diagnosis(&devices.Report{CUDA: card, Machine: m, Engines: state(false, true), Asked: "auto", Used: "onednn"}).String())
	for _, part := range []string{"GPU 0          NVIDIA H100 80GB HBM3, 80.0 GiB, compute capability 9.0", "CUDA 12.8",
		"cuDNN          9.10.2, /lib/libcudnn.so.9", "cuBLAS         not found: cuBLAS 12 or 13: install it", "64, of which 8 are used", "job or container may use 8.00 GiB, free 4.00 GiB"} {
		require.Contains(t, out.String(), part)
	}
}
