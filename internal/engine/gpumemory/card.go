package gpumemory

import (
	"os"
	"strconv"

	"github.com/metrixml/metrix/internal/message/errprefix"
)

// envFraction is JAX's environment variable for the fraction of a GPU's memory that a process may take.
const envFraction = "XLA_PYTHON_CLIENT_MEM_FRACTION"

// Fraction returns the fraction of a GPU's memory that XLA may take: the user's setting, or else all but the driver's share.
func Fraction() (float64, error) {
	text := os.Getenv(envFraction)
	if text == "" {
		return 1 - driverShare, nil
	}
	share, err := strconv.ParseFloat(text, 32)
	if err != nil || !(share > 0 && share <= 1) {
		return 0, errprefix.XLA.Errorf("%s is %q; it must be above 0 and at most 1, such as 0.5", envFraction, text)
	}
	return share, nil
}

// statesFraction reports whether the user has set the fraction in envFraction.
func statesFraction() bool { return os.Getenv(envFraction) != "" }

// EnvRecompute names the environment variable that makes the engine xla use a recipe's gradient cache even if the GPUs have
// enough memory to do without it.
const EnvRecompute = "METRIX_XLA_RECOMPUTE"

// ForcesRecomputing reports whether EnvRecompute is set to 1.
func ForcesRecomputing() bool { return os.Getenv(EnvRecompute) == "1" }

// ForcesFusedAttention reports whether the environment selects cuDNN's attention, whatever engine.attention says.
func ForcesFusedAttention() bool { return os.Getenv("METRIX_XLA_ATTENTION") == "cudnn" }

// Card is a kind of GPU.
type Card struct {
	Name  string
	Limit int64 // the limit of XLA's allocator, in bytes
}

// CommonCards returns an L4, an A100 and an H100, from the smallest to the largest.
func CommonCards() []Card {
	// limit returns the allocator's default limit on a GPU with the given MiB of memory.
	limit := func(mib float64) int64 { return int64(mib*(1-driverShare)) << 20 }
	return []Card{{"24 GB", limit(22563)}, {"40 GB", limit(40326)}, {"80 GB", limit(81008)}}
}
