package api

import (
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Real is a float64 that survives JSON also when it is not finite, as the strings "NaN", "+Inf" and
// "-Inf": a diverged loss must not silence a worker.
type Real float64

// MarshalJSON writes a number, or a string where JSON has no number.
func (r Real) MarshalJSON() ([]byte, error) {
	f := float64(r)
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return []byte(strconv.Quote(strconv.FormatFloat(f, 'g', -1, 64))), nil
	}
	return json.Marshal(f)
}

// UnmarshalJSON reads what MarshalJSON writes.
func (r *Real) UnmarshalJSON(b []byte) error {
	f, err := strconv.ParseFloat(strings.Trim(string(b), `"`), 64)
	if err != nil {
		return fmt.Errorf("api: %.40q is not a number", b)
	}
	*r = Real(f)
	return nil
}
