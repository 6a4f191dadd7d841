package nccl

import (
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
)

const (
	// EnvInterface names the interfaces over which NCCL connects.
	EnvInterface  = "NCCL_SOCKET_IFNAME"
	envConfigFile = "NCCL_CONF_FILE"
)

// OnlyInterface returns the value of EnvInterface that allows exactly one interface. It is empty if the name is, or if the user's
// environment or configuration has that variable.
func OnlyInterface(name string) string {
	if name == "" || os.Getenv(EnvInterface) != "" || slices.ContainsFunc(configFiles(), setsInterface) {
		return ""
	}
	return "=" + name // without the sign, NCCL takes it for a prefix
}

// configFiles are those that NCCL reads. Its versions differ in how they find the home folder.
func configFiles() []string {
	files := []string{"/etc/nccl.conf"}
	if own := os.Getenv(envConfigFile); own != "" {
		return append(files, own)
	}
	if home, err := os.UserHomeDir(); err == nil {
		files = append(files, filepath.Join(home, ".nccl.conf"))
	}
	if account, err := user.Current(); err == nil {
		files = append(files, filepath.Join(account.HomeDir, ".nccl.conf"))
	}
	return files
}

func setsInterface(file string) bool {
	text, _ := os.ReadFile(file) // NCCL also passes over a file that it cannot read
	return hasInterface(string(text))
}

// hasInterface reads a configuration as NCCL does, which allows no spaces around a name.
func hasInterface(config string) bool { return strings.Contains("\n"+config, "\n"+EnvInterface+"=") }
