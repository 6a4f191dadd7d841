//go:build !gpu

package cuda

import "github.com/metrixml/metrix/internal/engine"

// Built says whether this program was built for cards, with the tag gpu.
const Built = false

// Find refuses with ErrNotBuilt.
func Find(engine.Precision, int) (engine.Engine, error) { return nil, ErrNotBuilt }
