package worker

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// noteEngine records in a checkpoint what has computed it, if that engine compiles its programs. Its rounding then changes with its
// own version, the GPU and the libraries.
func (s *state) noteEngine(m *checkpoint.Manifest) {
	if e := s.cfg.Engine; engine.Has(e.Name(), engine.Compiles) {
		m.Extra[checkpoint.Engine] = e.Description()
	}
}

// warnOfEngine warns if the run continues from a checkpoint whose engine may have rounded differently.
func (s *state) warnOfEngine(m checkpoint.Manifest) {
	if e := s.cfg.Engine; engine.Has(e.Name(), engine.Compiles) && m.Step > 0 && m.Extra[checkpoint.Engine] != e.Description() {
		s.log.Warn(checkpoint.OtherEngine, "checkpoint's engine", m.Extra[checkpoint.Engine])
	}
}
