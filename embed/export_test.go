package embed

// EngineOf describes the engine with which e computes.
func EngineOf(e *Embedder) string { return e.engines[0].Description() }
