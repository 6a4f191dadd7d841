package gocloud

import (
	"testing"

	"github.com/stretchr/testify/require"
	_ "gocloud.dev/blob/memblob" // the scheme mem

	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
)

func TestStore(t *testing.T) {
	s, err := Open(t.Context(), "mem://")
	require.NoError(t, err)
	buckettest.Conform(t, s)
}
