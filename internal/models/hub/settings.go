package hub

import (
	"cmp"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/storage/scratch"
)

// settings are what Hugging Face's libraries take from the environment: HF_HOME, HF_HUB_CACHE, HF_HUB_OFFLINE, HF_ENDPOINT,
// and HF_TOKEN or the file that `hf auth login` writes. Package http reads HTTPS_PROXY.
type settings struct {
	cache       string // the cache folder of all models
	endpoint    string
	token       string
	offline     bool
	headTimeout time.Duration // timeout of a request for metadata
	idleTimeout time.Duration // longest time without data during a download
}

func environment() settings {
	home := cmp.Or(os.Getenv("HF_HOME"), filepath.Join(cmp.Or(os.Getenv("XDG_CACHE_HOME"), "~/.cache"), "huggingface"))
	s := settings{
		cache:       expand(cmp.Or(os.Getenv("HF_HUB_CACHE"), os.Getenv("HUGGINGFACE_HUB_CACHE"), filepath.Join(home, "hub"))),
		endpoint:    strings.TrimRight(cmp.Or(os.Getenv("HF_ENDPOINT"), "https://huggingface.co"), "/"),
		token:       cmp.Or(os.Getenv("HF_TOKEN"), os.Getenv("HUGGING_FACE_HUB_TOKEN")),
		offline:     isOn("HF_HUB_OFFLINE") || isOn("TRANSFORMERS_OFFLINE"),
		headTimeout: seconds("HF_HUB_ETAG_TIMEOUT", 10), idleTimeout: seconds("HF_HUB_DOWNLOAD_TIMEOUT", 30),
	}
	if s.token == "" && !isOn("HF_HUB_DISABLE_IMPLICIT_TOKEN") {
		if text, err := os.ReadFile(expand(cmp.Or(os.Getenv("HF_TOKEN_PATH"), filepath.Join(home, "token")))); err == nil {
			s.token = string(text)
		}
	}
	s.token = strings.Join(strings.Fields(s.token), "") // a Kubernetes Secret made of a file ends in a newline
	return s
}

var variableForm = regexp.MustCompile(`\$(\w+|\{\w+\})`)

// expand replaces a leading ~ or ~USER, and the environment variables that are set. No shell has expanded a path that comes
// from a Dockerfile or a manifest.
func expand(path string) string {
	switch first, rest, _ := strings.Cut(filepath.ToSlash(path), "/"); {
	case first == "~":
		home, err := os.UserHomeDir()
		if err != nil {
			home = scratch.Fallback()
		}
		path = filepath.Join(home, rest)
	case strings.HasPrefix(first, "~"):
		if u, err := user.Lookup(first[1:]); err == nil {
			path = filepath.Join(u.HomeDir, rest)
		}
	}
	return variableForm.ReplaceAllStringFunc(path, func(variable string) string {
		if value, set := os.LookupEnv(strings.Trim(variable, "${}")); set {
			return value
		}
		return variable
	})
}

// isOn reports whether an environment variable is set to a true value.
func isOn(variable string) bool {
	switch strings.ToUpper(os.Getenv(variable)) {
	case "1", "ON", "YES", "TRUE":
		return true
	}
	return false
}

// seconds reads a positive number of seconds from an environment variable.
func seconds(variable string, defaultSeconds int) time.Duration {
	if d, err := time.ParseDuration(os.Getenv(variable) + "s"); err == nil && d > 0 {
		return d
	}
	return time.Duration(defaultSeconds) * time.Second
}
