//go:build !unix || solaris || illumos || aix

package hub

import "context"

// lock does nothing here: if two processes fetch a file at once, its hash shows it.
func lock(context.Context, string) (release func(), err error) { return func() {}, nil }
