package outbox

// mostCopiedProxyBytes bounds what a copy of Partial FC's proxies adds to a worker's memory.
const mostCopiedProxyBytes = 256 << 20

// CopiesState reports whether a checkpoint is written from a copy of the state, so that training goes on meanwhile. sampledBytes
// is the size of Partial FC's proxies and their optimizer state, which can fill most of the memory.
func CopiesState(sampledBytes int64) bool { return sampledBytes <= mostCopiedProxyBytes }
