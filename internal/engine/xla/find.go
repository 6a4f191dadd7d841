package xla

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/machine/installed"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/storage/owner"
)

// EnvPlugin names the environment variable with the path of a plugin, or of the folder into which its
// Python package was installed.
const EnvPlugin = "METRIX_XLA_PLUGIN"

// ErrNoPlugin says that no plugin is installed, and how to install one.
var ErrNoPlugin = errprefix.XLA.Errorf(`no PJRT plugin is installed: for NVIDIA GPUs, run "make install-gpu" in metrix's source folder, or install its wheel with the extra [cuda12]; for AMD GPUs, pip install jax-rocm7-pjrt`)

// Plugin is a PJRT plugin that Look has found on the disk. It is not loaded until a device is opened.
type Plugin struct {
	Path string // Path is the file of the shared library.
	root string // folder of Python packages that contains the plugin and NVIDIA's libraries (see rootOf); empty if unknown

	budget gpumemory.Budget // how the memory of each GPU is divided; zero unless WithBudget has set it
}

// WithBudget returns a copy of the plugin for a worker that has planned the memory of its GPUs.
func (p *Plugin) WithBudget(b gpumemory.Budget) *Plugin {
	planned := *p
	planned.budget = b
	return &planned
}

// Look finds the plugin that METRIX_XLA_PLUGIN names. If that is not set, it takes the first plugin in searchRoots, or returns
// ErrNoPlugin. It loads nothing.
func Look() (*Plugin, error) {
	place := os.Getenv(EnvPlugin)
	if place == "" {
		for _, root := range searchRoots() {
			if _, empty := rootsWithoutPlugin.Load(root); empty {
				continue
			}
			if p := pluginIn(root); p != nil {
				return p, nil
			}
			rootsWithoutPlugin.Store(root, true)
		}
		return nil, ErrNoPlugin
	}
	info, err := os.Stat(place)
	if err != nil {
		return nil, errprefix.XLA.Errorf("%s does not name a plugin: %w", EnvPlugin, err)
	}
	if !info.IsDir() {
		return &Plugin{Path: place, root: rootOf(place)}, nil
	}
	if p := pluginIn(place); p != nil {
		return p, nil
	}
	return nil, errprefix.XLA.Errorf("there is no plugin in %s, which %s names: install a package there with pip install --target", place, EnvPlugin)
}

// rootOf returns the folder of Python packages around a plugin that was named by its file: ROOT for ROOT/jax_plugins/NAME/plugin.so.
//
// NVIDIA's libraries are loaded from below ROOT. If the path has another form, ROOT may turn out to be the working directory, or a
// folder such as /tmp in which other users can put files (owner.Shared). Neither is trusted. The result is then the plugin's own
// file, below which no library can be found.
func rootOf(plugin string) string {
	packages := filepath.Dir(filepath.Dir(plugin))
	root := filepath.Dir(packages)
	if filepath.Base(packages) != "jax_plugins" && (root == "." || owner.Shared(root)) {
		return plugin
	}
	return root
}

// rootsWithoutPlugin caches the roots in which Look has found nothing. A search lists the folder of every Python package, and a command
// calls Look many times.
var rootsWithoutPlugin sync.Map

// pluginIn returns the plugin in a folder of Python packages, or nil.
func pluginIn(root string) *Plugin {
	// The first pattern matches the plugins of JAX, and the second those that are built from XLA itself, such as the one for CPUs.
	for _, pattern := range []string{"jax_plugins/*/*plugin*.so", "*/pjrt_c_api_*_plugin.so"} {
		if found, _ := filepath.Glob(filepath.Join(root, pattern)); len(found) > 0 {
			return &Plugin{Path: slices.Max(found), root: root} // the last name is the newest plugin
		}
	}
	return nil
}

// searchRoots returns the folders of Python packages in which Look searches, in order: the folder xla beside this program, the one
// beside the metrix that a shell would start, and the packages of the shell's Python, of ~/.local and of /usr/local.
func searchRoots() (folders []string) {
	folders = append(installed.BesideProgram("xla"), installed.BesideMetrix("xla")...)
	if python, err := exec.LookPath("python3"); err == nil {
		// The program is PREFIX/bin/python3, and PythonPackages looks below PREFIX.
		found := installed.PythonPackages(filepath.Dir(filepath.Dir(python)))
		if len(found) == 0 {
			found = askPython(python)
		}
		folders = append(folders, found...)
	}
	if home, err := os.UserHomeDir(); err == nil {
		folders = append(folders, installed.PythonPackages(filepath.Join(home, ".local"))...)
	}
	return append(folders, installed.PythonPackages("/usr/local")...)
}

// packageFoldersByPython caches the answers of askPython by the path of the program. Each takes a tenth of a second.
var packageFoldersByPython sync.Map

// askPython asks a Python where its packages are. With pyenv, asdf and mise, the python3 in PATH is a shim that starts
// another Python, and no packages lie beside the shim.
func askPython(python string) (folders []string) {
	if known, ok := packageFoldersByPython.Load(python); ok {
		return known.([]string)
	}
	defer func() { packageFoldersByPython.Store(python, folders) }()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	// The script imports nothing from the working directory. It prints the folders of pure and of compiled packages, which are
	// often the same.
	const question = `
import sys
sys.path = [folder for folder in sys.path if folder]  # the empty one is the working directory
import sysconfig
print(sysconfig.get_path("purelib"), sysconfig.get_path("platlib"), sep="\n")`
	ask := exec.CommandContext(ctx, python, "-c", question)
	ask.WaitDelay = time.Second // A child of the shim may keep the output open after the shim has ended.
	answer, err := ask.Output()
	if err != nil {
		return nil // the shim has no Python to start
	}
	folders = slices.Compact(strings.Split(string(answer), "\n"))
	return slices.DeleteFunc(folders, func(folder string) bool { return !filepath.IsAbs(folder) })
}

// Accelerates reports whether the plugin is for a device other than the CPU, for which other engines are
// faster.
func (p *Plugin) Accelerates() bool { return !strings.Contains(filepath.Base(p.Path), "cpu") }

// isGPU reports whether the plugin is one of XLA's own GPU plugins, which have settings in common.
func (p *Plugin) isGPU() bool {
	return slices.ContainsFunc([]string{"cuda", "rocm", "oneapi", "gpu"}, func(s string) bool { return strings.Contains(filepath.Base(p.Path), s) })
}

// toolkit is the folder of NVIDIA's compiler, if it came as a Python package or is in PATH, and otherwise "". Such a folder is
// recognised by its subfolder nvvm.
func (p *Plugin) toolkit() string {
	// The Python packages of CUDA 12 and of CUDA 13 put the compiler in different folders.
	folders := []string{filepath.Join(p.root, "nvidia", "cuda_nvcc"), filepath.Join(p.root, "nvidia", "cu13")}
	if nvcc, err := exec.LookPath("nvcc"); err == nil {
		if nvcc, err = filepath.EvalSymlinks(nvcc); err == nil {
			folders = append(folders, filepath.Dir(filepath.Dir(nvcc)))
		}
	}
	for _, folder := range folders {
		if _, err := os.Stat(filepath.Join(folder, "nvvm")); err == nil {
			return folder
		}
	}
	return ""
}

// The rest of this file opens the devices of a plugin that was found.

// Open opens a device. If there are several GPUs, ordinal is the number of the one to use. The engine implements io.Closer,
// and the caller must close it. All engines of a process must be opened for the same GPUs.
func (p *Plugin) Open(precision engine.Precision, ordinal int) (engine.Engine, error) {
	return p.OpenSeveral(precision, ordinal)
}

// OpenSeveral opens several devices as one engine. They compute the shards of one worker at the same time. For tests, a CPU stands
// in for any number of GPUs.
func (p *Plugin) OpenSeveral(precision engine.Precision, ordinals ...int) (engine.Engine, error) {
	devices, err := p.open(precision, ordinals)
	if err != nil {
		return nil, err
	}
	if len(devices) == 1 {
		return devices[0], nil
	}
	all := make([]engine.Engine, len(devices))
	for i, d := range devices {
		all[i] = d
	}
	return multidevice.Of(all...), nil
}

// OpenEach returns an engine for each of the given devices, in ascending order, for replicas that work independently. Closing the
// first engine closes all.
func (p *Plugin) OpenEach(precision engine.Precision, ordinals ...int) ([]engine.Engine, error) {
	devices, err := p.open(precision, ordinals)
	if err != nil {
		return nil, err
	}
	all := []engine.Engine{devices[0]}
	for _, d := range devices[1:] {
		all = append(all, struct{ engine.Engine }{d}) // the wrapper hides Close
	}
	return all, nil
}

// open checks the arguments and the installation, and returns a device for each ordinal, in ascending order. A device is an
// engine: a client of the plugin (client.go) with a precision.
func (p *Plugin) open(precision engine.Precision, ordinals []int) (devices []*device, err error) {
	switch {
	case len(ordinals) == 0:
		return nil, errprefix.XLA.Errorf("no device is named: give the number of at least one, such as 0")
	case !slices.Contains([]engine.Precision{"", engine.F32, engine.TF32, engine.BF16}, precision):
		return nil, errprefix.XLA.Errorf("there is no precision %q: use f32, tf32 or bf16", precision)
	case precision == engine.TF32 && !p.Accelerates():
		return nil, errprefix.XLA.Errorf("only GPUs compute in tf32: use f32 on the CPU")
	}
	// Preload loads the libraries that the plugin needs. The two checks then refuse an installation whose libraries do not belong
	// together, and a version of cuBLAS that can corrupt results on these GPUs.
	p.Preload()
	if err := p.checkUnmixed(); err != nil {
		return nil, err
	}
	if err := p.checkCuBLAS(ordinals); err != nil {
		return nil, err
	}
	clients, err := openClients(p, ordinals)
	for _, c := range clients {
		devices = append(devices, &device{c, precision})
	}
	return devices, err
}
