package repo

import (
	"fmt"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/standin"
	"github.com/metrixml/metrix/internal/testenv"
)

const gpuPackages = "deploy/gpu-packages.txt"

// gpuPins returns the requirements of gpuPackages, as a wheel's metadata has them.
func gpuPins(t *testing.T) (pins []string) {
	pin := regexp.MustCompile(`^(cuda1[23]) ([a-z0-9-]+==[0-9.]+)( --hash=sha256:[0-9a-f]{64}){2}\n$`)
	for line := range strings.Lines(files(t, func(name string) bool { return name == gpuPackages })[gpuPackages]) {
		if line == "\n" || strings.HasPrefix(line, "#") {
			continue
		}
		match := pin.FindStringSubmatch(line)
		require.NotNil(t, match, "a line needs an extra, an exact version, and the hashes for x86-64 and arm64: %s", line)
		pins = append(pins, fmt.Sprintf("%s; extra == %q", match[2], match[1]))
	}
	require.NotEmpty(t, pins)
	return pins
}

func TestTheWheelsExtrasAreThePinnedGPUPackages(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs python3")
	}
	python := testenv.Tool("python3", "-c", `import runpy; print(runpy.run_path("deploy/wheel/build.py")["metadata"]("1", ""))`)
	python.Dir = root
	metadata, err := python.Output()
	require.NoError(t, err)
	var required []string
	for _, match := range regexp.MustCompile(`(?m)^Requires-Dist: (.*extra.*)$`).FindAllSubmatch(metadata, -1) {
		required = append(required, string(match[1]))
	}
	require.Equal(t, gpuPins(t), required)
	require.Contains(t, string(metadata), "Provides-Extra: cuda12\nProvides-Extra: cuda13\n")
}

func TestTheStandInReportsThePinnedCuDNN(t *testing.T) {
	want := fmt.Sprintf("nvidia-cudnn-cu12==9.%d.2.", standin.PipCuDNN)
	require.True(t, slices.ContainsFunc(gpuPins(t), func(pin string) bool { return strings.HasPrefix(pin, want) }), "the stand-in reports another cuDNN than %s", gpuPackages)
}

func TestOneFileNamesTheVersionsOfGPUPackages(t *testing.T) {
	texts := files(t, func(name string) bool {
		return slices.Contains([]string{".go", ".md", ".py", ".ipynb", ".sh", ".txt", ".yml", ".Dockerfile"}, path.Ext(name))
	})
	for _, name := range []string{"deploy/docker/worker-gpu.Dockerfile", "scripts/install.sh", "scripts/xla-check.sh"} {
		assert.Regexp(t, `sed -n.*\^cuda.*gpu-packages\.txt`, texts[name], "%s does not read %s", name, gpuPackages)
	}
	delete(texts, gpuPackages)
	delete(texts, "CHANGELOG.md")
	delete(texts, "internal/testenv/repo/gpupackages_test.go")
	other := regexp.MustCompile(`jax-cuda\d+-plugin|(jax-cuda\d+-pjrt|nvidia-cudnn-cu\d+)[=>~]=`)
	for name, text := range texts {
		assert.Empty(t, other.FindString(text), "%s installs other versions than %s", name, gpuPackages)
	}
}
