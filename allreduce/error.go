package allreduce

// Error reports a collective that failed, or a ring that could not be joined for lack of a connection. The
// ring is dead, its generation is over, and the next generation has to repeat what the caller was computing.
// The type lets a caller distinguish a failure of a peer or of the network from its own errors.
type Error struct {
	Call string // operation, step and phase
	Err  error  // the cause, which names the rank
}

// Error returns "ring: all-reduce step 12 gradients: ...".
func (e *Error) Error() string { return "ring: " + e.Call + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }
