package nccl

import (
	"os"
	"os/user"
	"path/filepath"
	"strings"
)

const (
	// EnvInterface is NCCL's variable for the network interfaces over which it connects.
	EnvInterface = "NCCL_SOCKET_IFNAME"
	// EnvP2P is NCCL's variable that turns off peer-to-peer transfers between GPUs. They then go through the host's memory.
	EnvP2P = "NCCL_P2P_DISABLE"
	// WithoutP2P is the environment entry that turns off peer-to-peer transfers: EnvP2P set to 1.
	WithoutP2P = EnvP2P + "=1"

	envConfigFile = "NCCL_CONF_FILE"
)

// OnlyInterface returns the value of EnvInterface that allows exactly one interface. It returns "" if name is empty, or if the user's
// environment or NCCL configuration sets that variable.
func OnlyInterface(name string) string {
	if name == "" || IsSet(EnvInterface) {
		return ""
	}
	return "=" + name // without the "=", NCCL takes the name for a prefix
}

// IsSet reports whether the user's environment or NCCL configuration sets one of NCCL's variables.
func IsSet(variable string) bool {
	_, set := setting(variable)
	return set
}

// P2PDisabled reports whether the user's environment or NCCL configuration turns off peer-to-peer transfers.
func P2PDisabled() bool {
	value, _ := setting(EnvP2P)
	return strings.TrimSpace(value) == "1"
}

// setting returns the value that NCCL takes for a variable.
func setting(variable string) (value string, set bool) {
	if value := os.Getenv(variable); value != "" {
		return value, true
	}
	for _, file := range configFiles() {
		text, _ := os.ReadFile(file) // NCCL also skips a file that it cannot read
		if value, set := settingIn(string(text), variable); set {
			return value, true
		}
	}
	return "", false
}

// configFiles returns the configuration files that NCCL reads, in the order of their precedence. NCCL's versions differ in how they
// find the home folder.
func configFiles() []string {
	const system = "/etc/nccl.conf"
	if userFile := os.Getenv(envConfigFile); userFile != "" {
		return []string{userFile, system}
	}
	var files []string
	if home, err := os.UserHomeDir(); err == nil {
		files = append(files, filepath.Join(home, ".nccl.conf"))
	}
	if account, err := user.Current(); err == nil {
		files = append(files, filepath.Join(account.HomeDir, ".nccl.conf"))
	}
	return append(files, system)
}

// settingIn reads a configuration as NCCL does, which allows no spaces around a name.
func settingIn(config, variable string) (value string, set bool) {
	_, rest, set := strings.Cut("\n"+config, "\n"+variable+"=")
	value, _, _ = strings.Cut(rest, "\n")
	return value, set
}
