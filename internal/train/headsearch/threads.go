package headsearch

import (
	"context"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/retrieval"
)

type threadsKey struct{}

// WithThreads returns a context in which matrix products and rankings use the given number of threads, instead of one. Results do not
// depend on that number.
func WithThreads(ctx context.Context, threads int) context.Context {
	return context.WithValue(ctx, threadsKey{}, threads)
}

// threadsOf returns the options with the threads of WithThreads.
func threadsOf(ctx context.Context) retrieval.Options {
	threads, _ := ctx.Value(threadsKey{}).(int)
	return retrieval.Options{Threads: max(threads, 1)}
}

// EachFit runs n fits side by side. If there are more threads than fits, each fit gets its share of them.
func EachFit(ctx context.Context, threads, n int, fit func(ctx context.Context, i int) error) error {
	ofFit := WithThreads(ctx, threads/max(n, 1))
	return parallel.Each(ctx, threads, n, func(i int) error { return fit(ofFit, i) })
}
