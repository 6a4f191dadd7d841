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

// BesideProgram returns the path of a name in the folder of the running program, or none if that folder is unknown.
func BesideProgram(name string) []string {
	program, err := os.Executable()
	if err != nil {
		return nil
	}
	return beside(program, name)
}

// beside returns the path of a name in a program's folder. If the folder is shared, the file must exist and belong to this user or to
// the program's owner.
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
	folder := filepath.Dir(command)
	paths := beside(command, name)
	for _, packages := range PythonPackages(filepath.Dir(folder)) { // the wheel's command is a script that starts the program there
		paths = append(paths, filepath.Join(packages, "metrixml", "bin", name))
	}
	return paths
}

// PythonPackages returns the package folders below the prefix of a Python installation. Some systems keep packages with native
// libraries in lib64.
func PythonPackages(prefix string) []string {
	found, _ := filepath.Glob(filepath.Join(prefix, "lib*", "python3*", "*-packages")) // a malformed pattern finds nothing
	return slices.DeleteFunc(found, func(packages string) bool { return owner.Stranger(filepath.Dir(filepath.Dir(packages))) })
}
