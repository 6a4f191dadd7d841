package mixpool

import (
	"math/bits"

	"github.com/metrixml/metrix/model"
)

// mostPooled is the most pooled features that the mixes of a shard may have. pooledBytes is the size of each, with its gradient.
const mostPooled, pooledBytes = 1 << 26, 24

// Workspace returns the bytes that a Device needs to mix each row of a shard with the given number of partners, and whether a Device
// can fuse that many mixes.
func Workspace(n *model.Network, rows, partners int) (bytes int64, fits bool) {
	pooled := rows * partners * max(Of(n).Channels(), n.Dim, rows)
	return int64(pooled) * pooledBytes, pooled <= mostPooled
}

// mostTerms is the most similarities that a program of the loss may hold at a time, which take 1 GiB. The host needs less memory.
const mostTerms = 1 << 28

// Terms are the dimensions of the similarities of a batch.
type Terms struct {
	Anchors            int
	Firsts             int // number of rows that can be the first partner in an anchor's mixed pairs
	Candidates, Memory int
	Operator           int // size of the matrix that mixes rows of the same class
}

// Fit reports whether a Device has room for the similarities, given the number of shards of the loss.
func (t Terms) Fit(shards int) bool {
	return max(t.Anchors/shards*max(1, t.Firsts)*(t.Candidates+t.Memory), t.Operator) <= mostTerms
}

// PaddedMemory rounds the rows of a cross-batch memory up to a power of two, so that a growing memory needs few programs.
func PaddedMemory(rows int) int {
	if rows == 0 {
		return 0
	}
	return 1 << bits.Len(uint(rows-1))
}
