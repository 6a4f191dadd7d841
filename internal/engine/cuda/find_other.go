//go:build !gpu

package cuda

import "github.com/metrixml/metrix/internal/engine"

// Built says whether this program was built with the tag gpu, and so includes the engine.
const Built = false

// Find refuses with ErrNotBuilt.
func Find(engine.Precision, int) (engine.Engine, error) { return nil, ErrNotBuilt }
