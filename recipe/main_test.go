package recipe

import (
	"os"
	"runtime/debug"
	"testing"

	"github.com/metrixml/metrix/internal/testenv"
)

// The law tests resolve thousands of recipes on a heap of a few megabytes, which would be collected after every few of them.
func TestMain(m *testing.M) {
	debug.SetGCPercent(1000)
	os.Exit(testenv.Run(m))
}
