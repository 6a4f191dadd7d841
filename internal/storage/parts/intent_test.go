package parts

import (
	"cmp"
	"context"
	"io"
	"os"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/simstore"
)

// Without conditional writes, a manifest that timed out may still arrive after another job's cleanup. Its parts must then be there.
func TestAnUnansweredCommitKeepsItsParts(t *testing.T) {
	simulate(t, simstore.Google(), 1, func(w *world) {
		client := &losingManifests{Client: w.store.Client("late")}
		late := w.job("a", 2)
		_, err := late.Do(bucket.WithClient(w.t.Context(), client), Task{})
		require.ErrorIs(w.t, err, bucket.ErrAway)

		next := w.job("b", 2)
		w.run(next, 1, 0)
		require.Equal(w.t, next.hash(), w.manifest.Job)
		objects := w.store.Snapshot()
		objects[ManifestName] = client.underWay
		w.checkWhole(objects)
	})
}

// losingManifests is a client whose writes of the manifest time out, while its other requests are answered.
type losingManifests struct {
	*simstore.Client
	underWay []byte
}

func (c *losingManifests) PutObject(ctx context.Context, in *s3.PutObjectInput, options ...func(*s3.Options)) (_ *s3.PutObjectOutput, err error) {
	if *in.Key != ManifestName {
		return c.Client.PutObject(ctx, in, options...)
	}
	c.underWay, err = io.ReadAll(in.Body)
	return nil, cmp.Or(err, os.ErrDeadlineExceeded)
}
