// Package installed says where the native libraries of a metrix installation may be. A program that extends metrix is in a folder of
// its own, and uses the libraries of the metrix in PATH. Files that another user has put into a shared temporary folder are ignored.
package installed

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/storage/owner"
)

// BesideProgram returns the path of a name in the folder of the running program, as a list of one. The list is empty if that folder
// is unknown, or if the file is not to be trusted (see beside).
func BesideProgram(name string) []string {
	program, err := os.Executable()
	if err != nil {
		return nil
	}
	return beside(program, name)
}

// beside returns the path of a name in a program's folder. If other users can put files there, as in /tmp, the file must exist and belong
// to this user or to the program's owner. Otherwise beside returns nil.
func beside(program, name string) []string {
	path := filepath.Join(filepath.Dir(program), name)
	if owner.Shared(filepath.Dir(program)) && !owner.Same(path, program) && !owner.Mine(path) {
		return nil
	}
	return []string{path}
}

// BesideMetrix returns the possible paths of a name beside the metrix that a shell would start. They need not exist.
func BesideMetrix(name string) []string {
	command, err := exec.LookPath("metrix")
	if err != nil {
		return nil
	}
	command, err = filepath.EvalSymlinks(command)
	if err != nil {
		return nil
	}
	paths := beside(command, name)
	// With the Python wheel, the command is a script, PREFIX/bin/metrix, which starts the program in the package's own bin folder.
	prefix := filepath.Dir(filepath.Dir(command))
	for _, packages := range PythonPackages(prefix) {
		paths = append(paths, filepath.Join(packages, "metrixml", "bin", name))
	}
	return paths
}

// PythonPackages returns the package folders below the prefix of a Python installation. An example is
// PREFIX/lib/python3.12/site-packages. Some systems keep packages with native libraries in lib64.
func PythonPackages(prefix string) []string {
	found, _ := filepath.Glob(filepath.Join(prefix, "lib*", "python3*", "*-packages")) // a malformed pattern finds nothing
	return slices.DeleteFunc(found, func(packages string) bool {
		lib := filepath.Dir(filepath.Dir(packages))
		return owner.Stranger(lib) // Another user has put PREFIX/lib into a shared temporary folder.
	})
}
