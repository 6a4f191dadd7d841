package parallel

import "context"

// Each is like For, for work that can fail. After the first error, or the end of ctx, no further call begins,
// and Each returns that error.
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

// Ranges divides [0, n) into consecutive ranges of the given size, of which the last may be shorter. It calls work for them as Each does.
func Ranges(threads, n, size int, work func(lo, hi int) error) error {
	if n <= size {
		return work(0, n)
	}
	return Each(context.Background(), threads, (n+size-1)/size, func(i int) error { return work(i*size, min(n, (i+1)*size)) })
}
