//go:build !linux

package allreduce

import "errors"

var errNotShared = errors.New("ring: memory is shared on Linux only")

// newLane and openLane fail here: a lane is memory that two processes share. Ranks then use TCP or NATS instead.
func newLane(int, int) (*lane, error) { return nil, errNotShared }

func openLane(place, token, uint64, uint64) (*lane, error) { return nil, errNotShared }
