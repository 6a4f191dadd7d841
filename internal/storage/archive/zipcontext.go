package archive

import "context"

type zipNamesKey struct{}

// WithZipNames returns a context in which datasets are opened with a Tree.ZipNames.
func WithZipNames(ctx context.Context, names func([]string) []string) context.Context {
	return context.WithValue(ctx, zipNamesKey{}, names)
}

// ZipNamesFrom returns the function that WithZipNames has put in a context, or nil.
func ZipNamesFrom(ctx context.Context) func([]string) []string {
	names, _ := ctx.Value(zipNamesKey{}).(func([]string) []string)
	return names
}
