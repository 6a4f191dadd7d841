package parallel

import "context"

// Each is For with work that can fail: the first error, or the end of ctx, keeps further calls from beginning
// and is returned.
func Each(ctx context.Context, threads, n int, work func(i int) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	For(threads, n, func(_, i int) {
		if ctx.Err() != nil {
			return
		}
		if err := work(i); err != nil {
			stop(err)
		}
	})
	return context.Cause(ctx)
}

// Ranges calls work for consecutive ranges of [0, n), which all but the last have the given size, as Each does.
func Ranges(threads, n, size int, work func(lo, hi int) error) error {
	if n <= size {
		return work(0, n)
	}
	return Each(context.Background(), threads, (n+size-1)/size, func(i int) error { return work(i*size, min(n, (i+1)*size)) })
}
