package bucket_test

import (
	"testing"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
)

func TestFolderOfThisMachine(t *testing.T) {
	s, err := bucket.OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	buckettest.Conform(t, s)
}
