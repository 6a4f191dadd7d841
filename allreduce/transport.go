package allreduce

import (
	"context"
	"errors"

	"github.com/metrixml/metrix/run"
)

// ErrClosed is returned by a Transport that has been closed.
var ErrClosed = errors.New("the transport is closed")

// Transport moves frames between the ranks of one generation. For each pair of ranks it delivers frames in the order
// of sending, but it may lose some: frames to a rank that is not there
// yet or not there any more, or frames in a connection that breaks. The ring notices by sequence numbers.
//
// Send and Receive may be called by several goroutines at once.
type Transport interface {
	// Send passes one frame of at most MaxFrame bytes to a rank. The transport owns the bytes from
	// now on: the caller must not read or change them, nor after an error. Send may block while the
	// way is full, until ctx ends. A nil error does not mean that the frame has arrived.
	Send(ctx context.Context, to run.Rank, frame []byte) error

	// Receive returns the next frame from a rank; its bytes belong to the caller. It blocks until
	// there is one, ctx ends (then the error is context.Cause(ctx)), or the transport fails or is
	// closed. An ended ctx loses no frame. After a failure that may have lost frames (connection
	// lost, overflow), every later call returns an error.
	Receive(ctx context.Context, from run.Rank) ([]byte, error)

	// MaxFrame is the largest frame in bytes that Send takes.
	MaxFrame() int

	// Close makes the calls in progress and all later ones return ErrClosed. It may be called
	// several times.
	Close() error
}

// peerQueue is how many frames of one peer a transport holds. Credits bound what a well-behaved
// peer has under way: a window of chunks in each of two streams, their credits, a few hellos.
const peerQueue = 2*maxWindow + 64
