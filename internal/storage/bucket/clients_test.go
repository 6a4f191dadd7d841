package bucket

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFoldersOfABucketShareAClient(t *testing.T) {
	t.Setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:1") // Opening makes no request.
	ctx := ShareClients(t.Context())
	open := func(address string) Store {
		f, err := Open(ctx, address)
		require.NoError(t, err)
		return f.store
	}
	require.Same(t, open("s3://one/a"), open("s3://one/b"))
	require.NotSame(t, open("s3://one/a"), open("s3://two/a"))
}
