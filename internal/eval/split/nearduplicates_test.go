package split

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/recipe"
)

// writeMotif writes 4 x 4 tiles of some pixels each. The file's name begins with what it shows.
func writeMotif(t *testing.T, dir string, class, motif, tile int) {
	img := image.NewGray(image.Rect(0, 0, 4*tile, 4*tile))
	for i := range img.Pix {
		img.Pix[i] = uint8(random.Of(uint64(class), random.Test, uint64(motif), uint64(i%img.Stride/tile), uint64(i/img.Stride/tile)).IntN(256))
	}
	var file bytes.Buffer
	require.NoError(t, png.Encode(&file, img))
	folder := filepath.Join(dir, fmt.Sprintf("c%02d", class))
	require.NoError(t, os.MkdirAll(folder, 0o777))
	require.NoError(t, os.WriteFile(filepath.Join(folder, fmt.Sprintf("c%dm%d_%d.png", class, motif, tile)), file.Bytes(), 0o666))
}

// writeMotifs writes five motifs of each class from first to end, in some sizes.
func writeMotifs(t *testing.T, dir string, first, end int, tiles ...int) string {
	for k := 5 * first; k < 5*end; k++ {
		for _, tile := range tiles {
			writeMotif(t, dir, k/5, k%5, tile)
		}
	}
	return dir
}

func motifOf(im dataset.Image) string {
	motif, _, _ := strings.Cut(filepath.Base(im.Path), "_")
	return motif
}

// fewHeldOut stands for a lower bound than a recipe may state, which keeps the datasets small.
const fewHeldOut = "eval.held_out=100"

// decided is what Opener.Open returns, with the number of images that it has compared.
type decided struct {
	*Plan
	divided  *dataset.Set
	compared int
}

func decideWith(t *testing.T, o *Opener, from Source, settings ...string) (d decided) {
	r, err := recipe.Parse("test", []byte("name: test"), settings)
	require.NoError(t, err)
	if slices.Contains(settings, fewHeldOut) {
		r.Eval.HeldOut = 6
	}
	ctx := progress.With(t.Context(), func(s progress.Status) {
		if s.Finished() && s.What == thumbnailPhase {
			d.compared += s.Total
		}
	})
	d.divided, d.Plan, err = o.Open(ctx, from, r)
	require.NoError(t, err)
	return d
}

func decideAnew(t *testing.T, from Source, settings ...string) decided {
	o := new(Opener)
	t.Cleanup(func() { require.NoError(t, o.Close()) })
	return decideWith(t, o, from, settings...)
}

// leaks counts the pairs of a scored image and a copy of it that has another role, or that it would find.
func (d decided) leaks() (n int) {
	roles := d.Roles()
	for i, a := range d.Pool.Images {
		for k, b := range d.Pool.Images[:i] {
			if motifOf(a) == motifOf(b) && roles[i] != roles[k] {
				n++
			}
		}
	}
	scored := []*dataset.Split{d.Split(d.Test)}
	if !d.recipe.Searches() {
		scored = append(scored, d.divided.Test)
	}
	for _, s := range scored {
		for q, a := range s.Images[:s.Queries()] {
			for _, b := range s.Images[q:] {
				if motifOf(a) == motifOf(b) && a.Path != b.Path && (a.Group == 0 || a.Group != b.Group) {
					n++
				}
			}
		}
	}
	return n
}

func TestEveryDrawnSplitKeepsNearDuplicatesTogether(t *testing.T) {
	pooled, given := writeMotifs(t, t.TempDir(), 0, 40, 2, 3), t.TempDir()
	writeMotifs(t, filepath.Join(given, "train"), 0, 20, 2, 3)
	writeMotifs(t, filepath.Join(given, "test"), 20, 24, 2)
	for _, c := range []struct {
		data, settings string
		most           int // It compares at most so many images.
	}{
		{pooled, "seed=1", 400},
		{pooled, "data.protocol=known", 400},
		{pooled, "data.protocol=new", 160},
		{pooled, fewHeldOut + " data.protocol=known", 120},
		{pooled, fewHeldOut + " data.protocol=known seed=5", 120},
		{pooled, fewHeldOut + " data.protocol=known model.search_images=100 model.head=residual model.features=cached model.search=auto", 120},
		{given, "data.validation=0.2", 40},
	} {
		from, settings := Source{Data: c.data}, strings.Fields(c.settings)
		require.Positive(t, decideAnew(t, from, append(settings, "data.near_duplicates=ignore")...).leaks(), c.settings)
		d := decideAnew(t, from, settings...)
		require.Zero(t, d.leaks(), c.settings)
		require.LessOrEqual(t, d.compared, c.most, c.settings)
		require.NotEmpty(t, d.Validation[0].Queries, c.settings)

		from.Stored = t.TempDir()
		require.NoError(t, Store(from.Stored, d.Plan))
		resumed := decideAnew(t, from, settings...)
		requireSamePlan(t, d.Plan, resumed.Plan, c.settings)
		require.Equal(t, d.divided.Test.Images, resumed.divided.Test.Images, c.settings)
		require.Zero(t, resumed.compared, c.settings)
	}
}

func TestMovedGroupsLeaveEveryQueryAMatch(t *testing.T) {
	for seed := range uint64(100) {
		r := asking([]string{recipe.ProtocolKnown, recipe.ProtocolBoth}[seed%2], seed)
		r.Eval.HeldOut = 12
		p, err := New(unsplit(slices.Repeat([]int{2, 3, 4}, 30)...), r)
		require.NoError(t, err)
		require.NoError(t, p.chooseDivision())
		r.Eval.HeldOut = 0 // A sample of the queries could divide a new class.
		p.Sums = slices.Repeat([]uint64{1}, len(p.Pool.Images))
		p, err = p.withThumbnails(func(classes [][]int) (pairs [][2]int, _ error) {
			for _, class := range classes {
				pairs = append(pairs, [2]int{class[0], class[1]})
			}
			return pairs, nil
		})
		require.NoError(t, err)
		require.True(t, p.isConsistent())
		roles := p.Roles()
		for _, class := range p.Pool.ByClass() {
			require.Equal(t, roles[class[0]], roles[class[1]], "seed %d", seed)
		}
		for _, f := range []Fold{p.Test, p.Validation[0]} {
			for _, q := range f.Queries {
				matches := func(g int) bool {
					return p.Pool.Images[g].Class == p.Pool.Images[q].Class && p.Groups[g] != p.Groups[q]
				}
				require.True(t, slices.ContainsFunc(f.Gallery, matches), "seed %d", seed)
			}
		}
	}
}

func TestThumbnailsChangeNothingWithoutNearDuplicates(t *testing.T) {
	from := Source{Data: writeMotifs(t, t.TempDir(), 0, 12, 2)}
	d := decideAnew(t, from)
	require.Positive(t, d.compared)
	requireSamePlan(t, decideAnew(t, from, "data.near_duplicates=ignore").Plan, d.Plan)
}

func TestOnlyADrawPaysForThumbnails(t *testing.T) {
	from := Source{Data: writeMotifs(t, t.TempDir(), 0, 12, 2, 3)}
	for _, setting := range []string{"data.protocol=all", "data.protocol=halves", "data.near_duplicates=ignore", searches} {
		require.Zero(t, decideAnew(t, from, setting).compared, setting)
	}
	estimated := decideAnew(t, Source{Data: from.Data, Estimated: true})
	require.Zero(t, estimated.compared)
	require.True(t, estimated.BeforeGrouping)

	var sweep Opener
	defer sweep.Close()
	first := decideWith(t, &sweep, from)
	require.Equal(t, 120, first.compared)
	require.Zero(t, decideWith(t, &sweep, from, "seed=7").compared)
	require.Equal(t, first.Roles(), decideWith(t, &sweep, from, "data.store=4").Roles())
}

func TestACopyThatWasAddedGoesWithItsInheritedImage(t *testing.T) {
	from := Source{Data: writeMotifs(t, t.TempDir(), 0, 12, 2)}
	parent := decideAnew(t, from)
	from.Parent = func() (*Record, error) { return NewRecord(parent.recipe, parent.Plan, nil, nil), nil }
	require.Zero(t, decideAnew(t, from).compared)

	writeMotifs(t, from.Data, 0, 12, 3)
	require.Positive(t, decideAnew(t, from, "data.near_duplicates=ignore").leaks())
	child := decideAnew(t, from)
	require.True(t, child.Inherited)
	require.Zero(t, child.leaks())
	require.Len(t, child.Test.Queries, 2*len(parent.Test.Queries))
}
