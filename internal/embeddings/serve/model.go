package serve

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/embeddings/encoder"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// model is an encoder that embeds the images of many requests in batches.
type model struct {
	*encoder.Encoder
	loaded time.Time // when the model was opened

	busyImages  int                          // number of images that keep all devices and threads busy
	decodeSlots *semaphore.Weighted          // limits the images that are being decoded
	pixelSlots  *semaphore.Weighted          // limits the images that are being decoded or wait for the network
	embeds      *queue[[]float32, []float32] // batches the forward passes, from pixels to vectors

	users   sync.WaitGroup // requests that use the model
	running sync.WaitGroup // goroutines that run the forward passes
	stop    context.CancelFunc
}

// startModel starts a goroutine for each embedder of an encoder. The model owns the encoder, which close frees.
func startModel(e *encoder.Encoder, threads int) *model {
	m := &model{Encoder: e, loaded: time.Now(), busyImages: len(e.Embedders)*evaluate.BlockRows + threads}
	m.decodeSlots = semaphore.NewWeighted(int64(threads))
	m.pixelSlots = semaphore.NewWeighted(int64(2 * m.busyImages))
	m.embeds = newQueue[[]float32, []float32](evaluate.BlockRows)
	var ctx context.Context
	ctx, m.stop = context.WithCancel(context.Background())
	for _, embedder := range e.Embedders {
		m.running.Go(func() {
			m.embeds.run(ctx, func(pixels [][]float32) ([][]float32, error) {
				x := make([]float32, len(pixels)*e.Dim)
				err := embedder.EmbedEach(ctx, x, len(pixels), func(_ context.Context, dst []float32, i int) error {
					copy(dst, pixels[i])
					return nil
				})
				return slices.Collect(slices.Chunk(x, e.Dim)), err
			})
		})
	}
	return m
}

// warmUp runs a forward pass, so that no request waits for a compiler or is the first to find that the model cannot run.
func (m *model) warmUp(ctx context.Context) error {
	_, err := m.embeds.ask(ctx, m.newPixels())
	return err
}

func (m *model) newPixels() []float32 { return make([]float32, m.Embedders[0].Network.Input.Size()) }

// close waits for the requests that use the model, and frees it with its devices.
func (m *model) close() error {
	m.users.Wait()
	m.stop()
	m.running.Wait()
	return errors.Join(m.Encoder.Close(), devices.CloseAll(m.Engines))
}

// checkUnchanged refuses a checkpoint that was replaced between the reading of its manifest and the reading of its weights. The
// weights would then pass for those of another model. A checkpoint that has been deleted since was read completely.
func (m *model) checkUnchanged() error {
	if m.Published {
		return nil
	}
	now, err := checkpoint.VerifyCached(m.Path)
	if err == nil && !maps.Equal(now.Files, m.Network.Manifest.Files) {
		return fmt.Errorf("%s was replaced while it was read; try again", m.Path)
	}
	return nil
}

// embed calls use with the vector of each image, from several goroutines. It is safe for concurrent use.
func (m *model) embed(ctx context.Context, images [][]byte, use func(ctx context.Context, i int, x []float32) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(m.busyImages) // so that the images of other requests get their turn
	for i, encoded := range images {
		g.Go(func() error {
			x, err := m.vector(ctx, encoded, imageName(i, len(images)))
			if err != nil {
				return err
			}
			return use(ctx, i, x)
		})
	}
	return g.Wait()
}

// imageName says which image of a request is meant.
func imageName(i, all int) string {
	if all == 1 {
		return "the image"
	}
	return fmt.Sprintf("image %d of %d", i+1, all)
}

// vector embeds an image. Decoded images are much larger than their files, so only some are in memory at a time.
func (m *model) vector(ctx context.Context, encoded []byte, name string) ([]float32, error) {
	if err := m.pixelSlots.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer m.pixelSlots.Release(1)
	if err := m.decodeSlots.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	pixels := m.newPixels()
	err := func() error {
		defer m.decodeSlots.Release(1)
		return m.Prepare(pixels, encoded)
	}()
	if err != nil {
		return nil, badRequest{fmt.Errorf("%s cannot be used: %w", name, err)}
	}
	return m.embeds.ask(ctx, pixels)
}
