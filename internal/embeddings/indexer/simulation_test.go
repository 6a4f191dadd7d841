package indexer

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/encoder"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/parts"
	"github.com/metrixml/metrix/internal/storage/simstore"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
)

// catalogue is a tiny model and a folder of images.
type catalogue struct {
	t             *testing.T
	model, folder string
	images        int
}

func newCatalogue(t *testing.T, images int) *catalogue {
	c := &catalogue{t: t, model: t.TempDir(), folder: t.TempDir()}
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	r, err := recipe.Parse("test", []byte("name: shop\ndata: {size: 16, resize: 16}\nmodel: {arch: conv4, dim: 8, width: 8}\n"), nil)
	require.NoError(t, err)
	n, err := r.NewNetwork()
	require.NoError(t, err)
	params := make([]float32, n.NumParams())
	n.Init(params, nil, 1)
	m := checkpoint.Manifest{Run: "shop", RecipeHash: r.Hash(), Recipe: string(r.Canonical()), Step: 1, Seed: 1}
	_, err = checkpoint.Save(c.model, m, map[string][]checkpoint.Tensor{"model": weights.Tensors(n, params, nil)}, 1)
	require.NoError(t, err)
	for range images {
		c.add()
	}
	return c
}

func (c *catalogue) file(i int) string {
	return filepath.Join(c.folder, fmt.Sprint("c", i/10), fmt.Sprint(i, ".ppm"))
}

func (c *catalogue) add() {
	require.NoError(c.t, os.MkdirAll(filepath.Dir(c.file(c.images)), 0o777))
	pixels := bytes.Repeat([]byte{byte(c.images), 100, 200, 7}, 48)
	require.NoError(c.t, os.WriteFile(c.file(c.images), append([]byte("P6 8 8 255\n"), pixels...), 0o666))
	c.images++
}

func (c *catalogue) list() Source {
	source, err := OpenSource(context.Background(), c.folder, dataset.Reading{})
	require.NoError(c.t, err)
	return source
}

// update is one task of embed --update.
func (c *catalogue) update(ctx context.Context, source Source, address string, task parts.Task) error {
	defer source.Close()
	target, err := vectors.OpenTarget(ctx, address, task)
	if err != nil {
		return err
	}
	defer target.Close()
	var update *Update
	if target.Exists {
		update = &Update{}
		update.Old, err = target.Header(ctx)
	}
	n, failure := trained.Open(ctx, c.model, nil)
	if err := cmp.Or(err, failure); err != nil {
		return err
	}
	e, err := encoder.New(n, "gorgonia", 1)
	if err != nil {
		return err
	}
	defer e.Close()
	return Write(ctx, e, silent{}, source, target, update)
}

// job runs two tasks that must succeed.
func (c *catalogue) job(store *simstore.Store, address string) {
	var tasks sync.WaitGroup
	for rank := range 2 {
		ctx, source := store.Client("undisturbed").Context(c.t.Context()), c.list()
		tasks.Go(func() { assert.NoError(c.t, c.update(ctx, source, address, parts.Task{Rank: rank, Count: 2})) })
	}
	tasks.Wait()
}

// rowsNow reads the index as it is at this moment.
func rowsNow(t *testing.T, store *simstore.Store, address string) int {
	ctx := simstore.New(simstore.Service{}, 0).Client("").Context(t.Context())
	copied, err := bucket.Open(ctx, "sim://bucket")
	assert.NoError(t, err)
	for name, content := range store.Snapshot() {
		assert.NoError(t, copied.WriteSmall(ctx, name, content))
	}
	index, err := vectors.Fetch(ctx, address)
	if !assert.NoError(t, err, "there is no whole index") {
		return 0
	}
	return index.Len()
}

// Images arrive while the tasks of overlapping updates start, for an index in parts and for one file.
func TestSimulatedUpdatesLeaveAWholeIndex(t *testing.T) {
	testenv.Seeds(t, 6, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			const first = 33
			c, store := newCatalogue(t, first), simstore.New(simstore.AnyService(seed), seed)
			address := "sim://bucket/v" + []string{".parquet", ".npy"}[seed%2]
			c.job(store, address)

			trace := simstore.NewTrace(t, seed)
			var published sync.Map // the numbers of rows
			published.Store(first, true)
			matters := func(r simstore.Request) bool { return r.Changes() && !strings.Contains(r.Name, "_begun") }
			store.Served = func(r simstore.Request, status int) {
				if matters(r) {
					trace.Printf("%s: %s %s: %d", r.Client, r.Verb, r.Name, status)
					published.Store(rowsNow(t, store, address), true)
				}
			}
			calm := store.Disturb(trace, seed, 40*time.Second, func(r simstore.Request) int {
				return map[bool]int{true: 6, false: 300}[matters(r)]
			})
			dice := random.Of(seed, 0, 2)
			var tasks sync.WaitGroup
			for i := range 6 {
				if dice.IntN(2) == 0 {
					c.add()
				}
				client, source, rows := store.Client(fmt.Sprint("task ", i)), c.list(), c.images
				tasks.Go(func() {
					err := c.update(client.Context(t.Context()), source, address, parts.Task{Rank: i % 2, Count: 2})
					trace.Printf("%v ends with %d images: %v", client, rows, err)
					_, seen := published.Load(rows)
					assert.True(t, seen || err != nil, "%v succeeds without its index", client)
				})
				<-time.After(time.Duration(dice.IntN(8000)) * time.Millisecond)
			}
			tasks.Wait()
			calm()
			start := time.Now()
			c.job(store, address)
			require.Less(t, time.Since(start), 30*time.Second)
			require.Equal(t, c.images, rowsNow(t, store, address))
		})
	})
}

func TestSimulatedLateTaskOfAnUpdateReadsOnlyTheManifest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const address = "sim://bucket/v.parquet"
		c, store := newCatalogue(t, 33), simstore.New(simstore.Amazon(), 1)
		c.job(store, address)
		c.add()
		c.job(store, address)
		store.Served = func(r simstore.Request, _ int) {
			assert.False(t, r.Changes() || strings.Contains(r.Name, "part-"), "%s %s", r.Verb, r.Name)
		}
		c.job(store, address)
	})
}

func TestSimulatedUpdatesNeedNoPermissionToDelete(t *testing.T) {
	for _, address := range []string{"sim://bucket/v.npy", "sim://bucket/v.parquet"} {
		synctest.Test(t, func(t *testing.T) {
			c, store := newCatalogue(t, 2), simstore.New(simstore.Amazon(), 1)
			client := store.Client("")
			client.MayNotDelete = true
			for _, tasks := range []int{2, 1, 2} {
				c.add()
				require.NoError(t, c.update(client.Context(t.Context()), c.list(), address, parts.Task{Count: tasks}))
				require.Equal(t, c.images, rowsNow(t, store, address))
			}
		})
	}
}

// The images vanish near the end of the first part, which must not stay without them.
func TestSimulatedTaskWhoseImagesVanishPublishesNoPart(t *testing.T) {
	for _, vanished := range []int{2, 30} {
		synctest.Test(t, func(t *testing.T) {
			const address = "sim://bucket/v.parquet"
			c, store := newCatalogue(t, 60), simstore.New(simstore.Amazon(), 1)
			source := c.list()
			for i := range vanished {
				require.NoError(t, os.Remove(c.file(30+i)))
			}
			err := c.update(store.Client("").Context(t.Context()), source, address, parts.Task{Count: 2})
			if vanished == 2 {
				require.NoError(t, err)
				require.Equal(t, 58, rowsNow(t, store, address))
				return
			}
			require.ErrorContains(t, err, "30 images have vanished")
			for name := range store.Snapshot() {
				require.NotContains(t, name, "part-")
			}
		})
	}
}
