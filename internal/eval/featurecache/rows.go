package featurecache

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// Rows caches features image by image, so that all commands share them. A row is the features of one image. Each call of Save
// writes one file. It begins with an entry for each of its images: the key, and the checksum of the key and the row. The rows follow.
// Several goroutines and processes may use one folder, but a Rows does not see the files that others add after its first use.
type Rows struct {
	cachesRoot string // the folder of all caches, which is trimmed as a whole
	dir        string // the subfolder with this cache's files
	width      int    // number of float32 values in a row
	// wider is the cache of the same backbone with model.inner_blocks, which appends the means of some inner blocks to the pooled
	// features. Its rows begin with this cache's rows, so it can answer for this one. It may be nil.
	wider *Rows

	mu           sync.Mutex          // guards the two fields below
	index        map[key]rowLocation // nil until readIndexOnce has read dir
	writtenBytes int64               // bytes that Save has written
}

// key identifies an image; see keyOf.
type key [16]byte

// rowLocation says where a cached row is, and which checksum it must have.
type rowLocation struct {
	file   *string // the path, which all rows of a file share to save memory
	offset int64   // in bytes
	sum    uint32  // see rowChecksum
}

const (
	entryBytes = len(key{}) + 4 // a key and a checksum
	mostRows   = 1 << 16        // most rows that are read from one file
	// revision is part of each cache's name. It must be raised whenever a change to decoding, preprocessing or an engine alters the bits
	// of features, since nothing else would tell the old rows from new ones.
	revision = "rows 3"
)

// CanJoin reports whether a pretrained model that is used without a run may share the cache of runs on an engine. It may if the engine
// computes the same bits for both. On other engines, such a model uses faster kernels than a run that caches features.
func CanJoin(e engine.Engine) bool {
	kernels, ok := e.(engine.KernelReporter)
	return ok && kernels.HasOneSetOfKernels()
}

// JoinRows opens the cache that runs have filled, for a pretrained model that is used without a run. The model's network must be cut
// after the pooling, and CanJoin must hold for the engine. The result is nil unless a run has cached features of that backbone.
func JoinRows(folder string, r *recipe.Recipe, b *engine.Blocks, e engine.Engine) *Rows {
	if _, err := os.Stat(folder); err != nil { // No run has cached anything, so the weights need not be hashed.
		return nil
	}
	// The cache is looked up as a head search would open it: with cached features ("keep" is their stored name), and with a head.
	searchRecipe := *r
	searchRecipe.Model.Features = "keep"
	searchRecipe.Model.Head = "residual" // This head is also valid for the features with inner blocks.
	n, err := searchRecipe.NewNetwork()
	if err != nil {
		return nil
	}
	if rows := OpenRows(folder, &searchRecipe, n, b, e); rows.exists() {
		return rows
	}
	return nil
}

// exists reports whether the cache, or its wider cache, has a folder. c may be nil.
func (c *Rows) exists() bool {
	if c == nil {
		return false
	}
	_, err := os.Stat(c.dir)
	return err == nil || c.wider.exists()
}

// OpenRows returns the cache of a recipe's backbone in a folder. It is nil if the recipe has no cached features, or if the engine's bits for an
// image can depend on the rest of its batch. n is the recipe's network, and b has its weights. The name of the cache's subfolder is
// a hash of all that decides the features. Nothing is read or created yet.
func OpenRows(folder string, r *recipe.Recipe, n *model.Network, b *engine.Blocks, e engine.Engine) *Rows {
	if folder == "" || !r.KeepsFeatures() || !engine.Has(e.Name(), engine.BatchInvariant) {
		return nil
	}
	weightsHash := sha256.New()
	weightsHash.Write(dtype.Bytes(b.Backbone.Of(b.Weights)))
	weightsHash.Write(dtype.Bytes(b.Buffers)) // These are the running statistics of batch norms.
	// open returns the cache of features of a shape, for the weights that have been hashed by the time of the call.
	open := func(features model.Shape) *Rows {
		m := r.Model
		subfolder := hashedName(revision, weightsHash.Sum(nil), m.Arch, m.Pool, fmt.Sprint(m.Registers, features), Preprocessing(r.Data.Transform()), e.Description())
		return &Rows{cachesRoot: folder, dir: filepath.Join(folder, subfolder), width: features.Size()}
	}
	rows := open(n.Features)
	// With inner blocks, no cache is wider. An engine that compiles cannot use a wider one: it may fuse the layers of that network
	// differently, which changes the bits.
	if r.Model.InnerBlocks == "yes" || engine.Has(e.Name(), engine.Compiles) {
		return rows
	}
	// The name of the wider cache has the hash of the weights that its network would have. These begin with this network's weights,
	// so the hash is continued. In a transformer, a weight and a bias follow for the norm of each inner block.
	widerRecipe := *r
	widerRecipe.Model.InnerBlocks = "yes"
	widerNetwork, err := widerRecipe.NewNetwork()
	if err != nil {
		return rows
	}
	// A head search copies each inner norm from the final norm, whose bias is the parameter after its weight. A network
	// without inner norms need not have a final one, and the loop then does not run.
	innerNorms := (len(widerNetwork.Params) - len(n.Params)) / 2
	finalNorm := slices.IndexFunc(n.Params, func(p model.Param) bool { return p.Name == "norm.weight" })
	for range innerNorms {
		weightsHash.Write(dtype.Bytes(n.Params[finalNorm].Slice(b.Weights)))
		weightsHash.Write(dtype.Bytes(n.Params[finalNorm+1].Slice(b.Weights)))
	}
	rows.wider = open(widerNetwork.Features)
	return rows
}

// keyOf returns the first bytes of a hash of imageSum. That is the image's dataset.Split.Sum, which identifies its contents.
func keyOf(imageSum string) key {
	sum := sha256.Sum256([]byte(imageSum))
	return key(sum[:])
}

// rowChecksum covers the key too, so that a row is never taken for that of another image.
func rowChecksum(k key, row []float32) uint32 { return checksum(k[:]) ^ checksum(dtype.Bytes(row)) }

// Load fills row with the features of an image, given by its dataset.Split.Sum, and reports whether they are cached.
// If they are not, row may have been overwritten all the same.
func (c *Rows) Load(row []float32, imageSum string) bool {
	found := c.loadOwn(row, imageSum)
	if found || c.wider == nil {
		return found
	}
	wide := make([]float32, c.wider.width)
	found = c.wider.loadOwn(wide, imageSum)
	copy(row, wide) // This takes only the beginning of the wider row.
	return found
}

// loadOwn is Load without the wider cache. A file that is gone or damaged counts as a miss.
func (c *Rows) loadOwn(row []float32, imageSum string) bool {
	k := keyOf(imageSum)
	c.mu.Lock()
	c.readIndexOnce()
	location, found := c.index[k]
	c.mu.Unlock()
	if !found {
		return false
	}
	f, err := os.Open(*location.file)
	if err != nil {
		return false
	}
	defer f.Close()
	now := time.Now()
	_ = os.Chtimes(*location.file, now, now) // Mark the file as used, for Trim.
	_, err = f.ReadAt(dtype.Bytes(row), location.offset)
	return err == nil && rowChecksum(k, row) == location.sum
}

// readIndexOnce reads the entries of all files, at its first call. If an image has two entries, that of the file that was used last
// wins, since the other may be damaged. The caller holds mu.
func (c *Rows) readIndexOnce() {
	if c.index != nil {
		return
	}
	c.index = map[key]rowLocation{}
	listing, _ := os.ReadDir(c.dir) // A folder that cannot be read has no entries.
	var paths []string
	for _, e := range listing {
		paths = append(paths, filepath.Join(c.dir, e.Name()))
	}
	for _, file := range byLastUse(paths) { // The least recently used file comes first.
		// The file's size gives its number of images, since each has one entry and one row.
		n := file.info.Size() / int64(entryBytes+4*c.width)
		f, err := os.Open(file.path)
		if err != nil {
			continue
		}
		entries := make([]byte, min(n, mostRows)*int64(entryBytes))
		if _, err := f.ReadAt(entries, 0); err == nil {
			c.addToIndex(file.path, entries)
		}
		_ = f.Close() // nothing was written
	}
}

// addToIndex adds the entries of a file to the index.
func (c *Rows) addToIndex(path string, entries []byte) {
	for i := range len(entries) / entryBytes {
		entry := entries[i*entryBytes:]
		offset := int64(len(entries) + i*4*c.width) // The rows of float32 follow the entries.
		c.index[key(entry)] = rowLocation{file: &path, offset: offset, sum: binary.LittleEndian.Uint32(entry[len(key{}):])}
	}
}

// Save caches the rows of the images with the given sums, one row after the other. From time to time, it also trims all caches
// together to Most bytes.
func (c *Rows) Save(rows []float32, imageSums []string) error {
	if len(imageSums) == 0 {
		return nil
	}
	var entries []byte
	for i, imageSum := range imageSums {
		k := keyOf(imageSum)
		entries = binary.LittleEndian.AppendUint32(append(entries, k[:]...), rowChecksum(k, rows[i*c.width:][:c.width]))
	}
	// The file is named by its images, so two processes that save the same images write the same file.
	path, data := filepath.Join(c.dir, hashedName(imageSums)), append(entries, dtype.Bytes(rows)...)
	if err := disk.WriteCached(path, data); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readIndexOnce()
	c.addToIndex(path, entries)
	// The cache is trimmed at the first Save, and then whenever another sixteenth of Most has been written.
	const trimEvery = Most / 16
	bytesBefore := c.writtenBytes
	c.writtenBytes += int64(len(data))
	if bytesBefore > 0 && bytesBefore/trimEvery == c.writtenBytes/trimEvery {
		return nil
	}
	return Trim(c.cachesRoot, Most)
}
