package onednn

import (
	"bytes"
	"context"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/machine/installed"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

// The shim's source is embedded in the binary, so that it can be compiled on a machine that has oneDNN.
//
//go:embed shim/*.c shim/*.h shim/build.sh
var source embed.FS

const (
	// envShim names the environment variable with the path of the shim.
	envShim = "METRIX_ONEDNN_SHIM"
	// shimName is the file name of the shim.
	shimName = "libmetrix_onednn.so"
)

// howTo ends the errors that say that oneDNN or a compiler is missing.
const howTo = `install it with: apt-get install libdnnl-dev gcc; without root, run "make install" in metrix's source folder, which fetches it, or install the wheel`

// findOnce calls find the first time, and returns that result ever after.
var findOnce = sync.OnceValues(find)

// Find returns the engine in a precision, or an error that says what is missing and how to get it. It
// refuses bfloat16 on a processor without AVX-512, which cannot even emulate it at a fair speed.
//
// Find looks for the shim, a small library that calls oneDNN, where METRIX_ONEDNN_SHIM
// points, beside the executable, in the user's cache, and beside the metrix in PATH.
// If there is none, Find compiles it into the cache (about a minute, once), which needs gcc and the headers of
// oneDNN 2.6 or newer. The result of the first search is kept for the life of the process.
func Find(p engine.Precision) (engine.Engine, error) {
	if !slices.Contains([]engine.Precision{"", engine.F32, engine.TF32, engine.BF16}, p) {
		return nil, fmt.Errorf("onednn: there is no precision %q: use f32 or bf16", p)
	}
	lib, err := findOnce()
	if err != nil {
		return nil, err
	}
	if p == engine.BF16 && lib.bf16 == 0 { // 0 says that the processor neither has bf16 nor emulates it well.
		return nil, errors.New("onednn: bf16 needs a processor with AVX-512: use f32")
	}
	return &opener{lib: lib, precision: p}, nil // opener is this package's engine.Engine.
}

// find loads the shim, and compiles it first if there is no usable one. Find describes the search.
func find() (*library, error) {
	if path := os.Getenv(envShim); path != "" {
		lib, err := load(path)
		if err != nil {
			return nil, fmt.Errorf("%w (%s points there)", err, envShim)
		}
		return lib, nil
	}
	cached, err := cachePath()
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, path := range candidates(cached) {
		if !exists(path) {
			continue
		}
		lib, err := load(path)
		if err == nil {
			err = lib.checkKernels() // It refuses the shim of an earlier release that lacks some kernels.
		}
		if err == nil {
			return lib, nil
		}
		errs = append(errs, err)
	}
	// No shim could be used. If none can be compiled either, the error also says why each was refused.
	if err := compile(cached); err != nil {
		return nil, errors.Join(append(errs, err)...)
	}
	return load(cached)
}

// candidates returns the paths at which a built shim may be. The installed shim comes last, since it may be of another version.
func candidates(cached string) []string {
	return slices.Concat(installed.BesideProgram(shimName), []string{cached}, installed.BesideMetrix(shimName))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// cachePath returns the shim's path in the user's cache. The path has a hash of the source, so that each version gets its own shim.
func cachePath() (string, error) {
	hash, err := sourceHash()
	return scratch.Cached(hash, shimName), err
}

const (
	// compileTimeout is the timeout of the compiler, which takes minutes on a busy machine.
	compileTimeout = 15 * time.Minute
	// lockTimeout bounds the wait for another process's compiler, which may have been stopped.
	lockTimeout = 5 * time.Minute
)

// compile builds the shim at path, unless that file exists.
func compile(path string) error {
	if exists(path) {
		return nil
	}
	for _, tool := range []string{"sh", "gcc"} {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("onednn: no shim for oneDNN, and no %s to compile it: %s", tool, howTo)
		}
	}
	// The check finds missing headers at once, before the user is told of a long build.
	if err := runScript("--check"); err != nil {
		return err
	}
	folder := filepath.Dir(path)
	// Probe writes and deletes a small file, to see whether the folder can be written.
	if err := errors.Join(os.MkdirAll(folder, 0o755), disk.Probe(folder)); err != nil {
		return fmt.Errorf("onednn: a place for the shim: %w; set XDG_CACHE_HOME to a folder that can be written", err)
	}
	slog.Info("compiling the oneDNN engine, once on this machine; this takes about a minute", "into", path)
	return buildOnce(path, runScript)
}

// buildOnce lets one of several processes build the shim, while the others wait. The lock only saves work: a build ends with a rename.
func buildOnce(path string, build func(path string) error) error {
	lock, err := os.OpenFile(path+".lock", os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil { // Without a lock file, this process builds at once.
		return build(path)
	}
	defer lock.Close()
	// The lock is held until the file is closed. A file system without locks is never busy.
	began := time.Now()
	for time.Since(began) < lockTimeout {
		if _, busy := disk.TryLock(lock); !busy {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	if exists(path) { // Another process has built the shim meanwhile.
		return nil
	}
	return build(path)
}

// runScript runs shim/build.sh with its argument: the path of the shim, or --check. It first unpacks the embedded source
// into a temporary folder.
func runScript(argument string) error {
	temp, err := scratch.NewFolder("")
	if err != nil {
		return fmt.Errorf("onednn: a place to compile the shim: %w", err)
	}
	defer temp.Remove() //nolint:errcheck // the next start removes it
	dir := temp.Path
	if err := os.CopyFS(dir, source); err != nil {
		return fmt.Errorf("onednn: unpacking the shim's source: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), compileTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "sh", filepath.Join(dir, "shim", "build.sh"), argument).CombinedOutput()
	switch {
	case err == nil:
		return nil
	// The compiler or the linker has named oneDNN's header or library.
	case bytes.Contains(out, []byte("dnnl.h")), bytes.Contains(out, []byte("-ldnnl")):
		return fmt.Errorf("onednn: oneDNN and its headers are not installed: %s", howTo)
	}
	return fmt.Errorf("onednn: compiling the shim: %w: %s", err, bytes.TrimSpace(out))
}

// sourceHash returns 16 hexadecimal digits of a hash of the shim's source files.
func sourceHash() (string, error) {
	h := sha256.New()
	err := fs.WalkDir(source, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := source.ReadFile(path)
		h.Write(text)
		return err
	})
	return hex.EncodeToString(h.Sum(nil))[:16], err
}
