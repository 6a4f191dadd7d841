package listing

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/bucket"
)

// With another text, a repeated command would refuse the parts that release 0.7.0 has written.
func TestFilesKeepTheTextThatIdentifiesStoredParts(t *testing.T) {
	shard := File{Name: "00.tar", Object: bucket.Object{Size: 512, Version: "17"}}
	require.Equal(t, "[{00.tar {512 17 }}]", fmt.Sprint([]File{shard}))
}
