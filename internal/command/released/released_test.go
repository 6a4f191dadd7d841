package released

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/cpu"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/command"
	"github.com/metrixml/metrix/internal/command/coordinatorcmd"
	"github.com/metrixml/metrix/internal/testenv"
)

// asProgram makes the test binary be one of the programs.
const asProgram = "METRIX_TEST_PROGRAM"

func TestMain(m *testing.M) {
	switch {
	case os.Getenv(asProgram) == "coordinator":
		os.Exit(cli.Main(coordinatorcmd.New()))
	case os.Getenv(asProgram) != "":
		os.Exit(cli.Main(command.NewMetrix()))
	}
	os.Exit(testenv.Run(m))
}

// Stored models give their stored embeddings, finished runs keep their scores, and unfinished runs end on their own split.
// Every check has its own copy of the files, in another place than the one in which they were written.
func TestReleasedFilesOpen(t *testing.T) {
	testenv.Long(t)
	root := t.TempDir()
	unpack(t, decompress(t, "images"), filepath.Join(root, "images"), func(string) bool { return true })
	sameRounding := roundsAsRecorded(t)
	archives, err := filepath.Glob("testdata/*.tar.zst")
	require.NoError(t, err)
	require.Greater(t, len(archives), 1)
	for _, archive := range archives {
		commit := strings.TrimSuffix(filepath.Base(archive), ".tar.zst")
		if commit == "images" {
			continue
		}
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			files := decompress(t, commit)
			unpack(t, files, filepath.Join(root, commit), func(name string) bool { return name == "checks.json" })
			var checks []check
			readJSON(t, filepath.Join(root, commit, "checks.json"), &checks)
			require.NotEmpty(t, checks)
			for _, c := range checks {
				t.Run(c.Name, func(t *testing.T) {
					t.Parallel()
					dir, err := os.MkdirTemp(root, commit)
					require.NoError(t, err)
					unpack(t, files, dir, c.needs)
					c.run(t, folder(dir), sameRounding)
				})
			}
		})
	}
}

// roundsAsRecorded reports whether this machine has the arithmetic and the BLAS kernels with which the files were written.
func roundsAsRecorded(t *testing.T) bool {
	doctor := folder(t.TempDir()).command(t.Context(), t, "metrix", "doctor")
	doctor.Env = append(doctor.Env, "OPENBLAS_CORETYPE=Nehalem")
	out, _ := doctor.CombinedOutput() // The doctor also fails for what the test does not need.
	require.Contains(t, string(out), "gorgonia")
	same := runtime.GOARCH == "amd64" && cpu.X86.HasFMA && !fusesMultiplyAdd(1+0x1p-30, 1-0x1p-30, -1) &&
		bytes.Contains(out, []byte("OpenBLAS 0.3.21 for Nehalem"))
	t.Log("this machine rounds as the one that wrote the files:", same)
	return same
}

// fusesMultiplyAdd reports whether the compiler keeps the digits that the rounded product lacks, as it does with GOAMD64=v3.
//
//go:noinline
func fusesMultiplyAdd(a, b, c float64) bool { return a*b+c != 0 }

// folder is a copy of the files of a release, in which commands run.
type folder string

func (f folder) path(names ...string) string {
	return filepath.Join(string(f), filepath.Join(names...))
}

// command prepares a program. It has the release's cache, into which it must not compile the oneDNN shim, and computes with the
// instructions that a run names.
func (f folder) command(ctx context.Context, t *testing.T, program string, args ...string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Dir = string(f)
	cmd.WaitDelay = time.Second
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool {
		return strings.HasPrefix(entry, "OPENBLAS_CORETYPE=") || strings.HasPrefix(entry, "ONEDNN_MAX_CPU_ISA=")
	})
	cmd.Env = append(cmd.Env, asProgram+"="+program, "XDG_CACHE_HOME="+f.path("cache"), "METRIX_ONEDNN_SHIM="+os.DevNull)
	cmd.Env = append(cmd.Env, "GOMAXPROCS=1") // The checks run in parallel, and idle threads would take a quarter of their time.
	return cmd
}

// metrix runs a command that must succeed, and returns its standard output.
func (f folder) metrix(t *testing.T, args ...string) []byte {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var errs bytes.Buffer
	cmd := f.command(ctx, t, "metrix", args...)
	cmd.Stderr = &errs
	out, err := cmd.Output()
	require.NoError(t, err, "metrix %s\n%s", strings.Join(args, " "), &errs)
	return out
}

func decompress(t *testing.T, name string) []byte {
	t.Helper()
	compressed, err := os.ReadFile(filepath.Join("testdata", name+".tar.zst"))
	require.NoError(t, err)
	decoder, err := zstd.NewReader(nil)
	require.NoError(t, err)
	defer decoder.Close()
	files, err := decoder.DecodeAll(compressed, nil)
	require.NoError(t, err)
	return files
}

// unpack writes the wanted top-level files and folders of a tar archive to a folder, with their times.
func unpack(t *testing.T, files []byte, dir string, wanted func(name string) bool) {
	t.Helper()
	require.NoError(t, os.MkdirAll(dir, 0o755))
	for archive := tar.NewReader(bytes.NewReader(files)); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		require.NoError(t, err)
		if top, _, _ := strings.Cut(filepath.Clean(header.Name), "/"); !wanted(top) {
			continue
		}
		path := filepath.Join(dir, header.Name)
		if header.Typeflag == tar.TypeDir {
			require.NoError(t, os.MkdirAll(path, header.FileInfo().Mode().Perm()))
			continue
		}
		require.EqualValues(t, tar.TypeReg, header.Typeflag, header.Name)
		content, err := io.ReadAll(archive)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path, content, header.FileInfo().Mode().Perm()))
		require.NoError(t, os.Chtimes(path, header.ModTime, header.ModTime))
	}
}
