package testenv

import (
	"os"
	"slices"
	"strings"
)

// keptVariables are the environment variables that reach tests. A final * matches any suffix.
var keptVariables = []string{
	// Tests must pass in any time zone.
	"TZ",
	// Go's runtime and test tools.
	"GOGC", "GOMEMLIMIT", "GOMAXPROCS", "GODEBUG", "GORACE", "GOTRACEBACK", "GOCOVERDIR",
	// Where compilers, libraries and Python's bytecode are.
	"CC", "CXX", "CPATH", "C_INCLUDE_PATH", "LIBRARY_PATH", "LD_LIBRARY_PATH", "PYTHONPYCACHEPREFIX", "PYTHONDONTWRITEBYTECODE",
	// The engines under test, and the GPUs that they may use.
	"METRIX_ONEDNN_*", "ONEDNN_*", "OPENBLAS_CORETYPE", "OPENBLAS_L2_SIZE",
	"METRIX_XLA_PLUGIN", "METRIX_XLA_NVIDIA", "XLA_FLAGS", "METRIX_CUDA_*", "CUDA_VISIBLE_DEVICES",
	// Options of tests. A new one begins with METRIX_TEST_.
	"METRIX_TEST_*", "METRIX_CHAOS_*", "METRIX_BROWSER", "METRIX_EARLIER", "METRIX_LAW_ROUNDS",
	"METRIX_ONNXRUNTIME_PYTHON", "METRIX_TENSORBOARD_PYTHON", "METRIX_TIMM_PYTHON",
}

// testServerVariables are kept too if scripts/store-check.sh has started an S3 server.
var testServerVariables = []string{"AWS_ENDPOINT_URL", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_REQUEST_CHECKSUM_CALCULATION"}

// Keeps reports whether a variable of the user's shell reaches tests.
func Keeps(name string) bool {
	return slices.ContainsFunc(keptVariables, func(pattern string) bool {
		prefix, isPattern := strings.CutSuffix(pattern, "*")
		return name == pattern || isPattern && strings.HasPrefix(name, prefix)
	})
}

// replaceVariables deletes all variables that are not kept, and sets the given ones.
func replaceVariables(values map[string]string) error {
	hasServer := os.Getenv("METRIX_TEST_BUCKET") != "" && strings.HasPrefix(os.Getenv("AWS_ENDPOINT_URL"), "http://127.0.0.1:")
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if Keeps(name) || hasServer && slices.Contains(testServerVariables, name) {
			continue
		}
		if err := os.Unsetenv(name); err != nil {
			return err
		}
	}
	for name, value := range values {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	return nil
}
