package gpumemory

import (
	"os"
	"strconv"

	"github.com/metrixml/metrix/internal/message/errprefix"
)

// envFraction is JAX's variable for the part of a GPU's memory that a process may take.
const envFraction = "XLA_PYTHON_CLIENT_MEM_FRACTION"

// Fraction returns that part.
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

// statesFraction reports whether the user has set that part.
func statesFraction() bool { return os.Getenv(envFraction) != "" }

// EnvRecompute names the variable that keeps xla from skipping a recipe's gradient cache, although the GPUs have the room.
const EnvRecompute = "METRIX_XLA_RECOMPUTE"

// ForcesRecomputing reports whether it is set.
func ForcesRecomputing() bool { return os.Getenv(EnvRecompute) == "1" }

// ForcesFusedAttention reports whether the environment selects cuDNN's attention, whatever engine.attention says.
func ForcesFusedAttention() bool { return os.Getenv("METRIX_XLA_ATTENTION") == "cudnn" }

// Card is a kind of GPU.
type Card struct {
	Name  string
	Limit int64 // of XLA's allocator, in bytes
}

// CommonCards are an L4, an A100 and an H100, from the smallest to the largest.
func CommonCards() []Card {
	limit := func(mib float64) int64 { return int64(mib*(1-driverShare)) << 20 }
	return []Card{{"24 GB", limit(22563)}, {"40 GB", limit(40326)}, {"80 GB", limit(81008)}}
}
