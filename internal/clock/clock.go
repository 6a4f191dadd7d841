// Package clock has the one sleep that a context can interrupt.
package clock

import (
	"context"
	"time"
)

// Sleep waits for the duration d, or until ctx ends. It returns the error of ctx if that has ended by then.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err()
}
