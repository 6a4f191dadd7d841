package worker

import "github.com/metrixml/metrix/internal/storage/checkpoint"

// noteEngine records in a checkpoint what has computed it, if that is the engine xla: its rounding changes with its own version, the
// GPU and the libraries.
func (s *state) noteEngine(m *checkpoint.Manifest) {
	if e := s.cfg.Engine; e.Name() == "xla" {
		m.Extra[checkpoint.Engine] = e.Description()
	}
}

// warnOfEngine says so if the run goes on from a checkpoint with other rounding.
func (s *state) warnOfEngine(m checkpoint.Manifest) {
	if e := s.cfg.Engine; e.Name() == "xla" && m.Step > 0 && m.Extra[checkpoint.Engine] != e.Description() {
		s.log.Warn(checkpoint.OtherEngine, "checkpoint's engine", m.Extra[checkpoint.Engine])
	}
}
