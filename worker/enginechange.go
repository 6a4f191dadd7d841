package worker

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// warnOfEngine warns if the run continues from a checkpoint whose engine may have rounded differently. The rounding of an engine that
// compiles its programs changes with its own version, the GPU and the libraries.
func (s *state) warnOfEngine(m checkpoint.Manifest) {
	if e := s.cfg.Engine; engine.Has(e.Name(), engine.Compiles) && m.Step > 0 && m.Extra[checkpoint.Engine] != e.Description() {
		s.log.Warn(checkpoint.OtherEngine, "checkpoint's engine", m.Extra[checkpoint.Engine])
	}
}
