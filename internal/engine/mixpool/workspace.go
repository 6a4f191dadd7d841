package mixpool

import (
	"math/bits"

	"github.com/metrixml/metrix/model"
)

// mostPooled is how many pooled features the mixes of a shard have at most, and pooledBytes what each takes with its gradient.
const mostPooled, pooledBytes = 1 << 26, 24

// Workspace returns the bytes that a Device needs to mix the rows of a shard with so many partners, and whether it fuses that many.
func Workspace(n *model.Network, rows, partners int) (bytes int64, fits bool) {
	pooled := rows * partners * max(Of(n).Channels(), n.Dim, rows)
	return int64(pooled) * pooledBytes, pooled <= mostPooled
}

// mostTerms is how many similarities a program of the loss holds at a time, 1 GiB of them. The host needs less memory.
const mostTerms = 1 << 28

// Terms are the dimensions of the similarities of a batch.
type Terms struct {
	Anchors            int
	Firsts             int // rows with which the mixed pairs of an anchor begin
	Candidates, Memory int
	Operator           int // values of the matrix that mixes rows of the same class
}

// Fit reports whether a Device has room for them if the loss has so many shards.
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
