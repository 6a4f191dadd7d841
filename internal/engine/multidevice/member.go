package multidevice

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/optim"
)

// member is one device with its copy of what is trained. The first member works on the caller's blocks.
type member struct {
	engine.Replica
	blocks     *engine.Blocks
	shards     int  // number of this device's shards in the current step
	shardsLeft int  // how many of these shards still await their backward pass
	isFollower bool // see Follower
}

// Follower is a replica that updates the weights on its device, and then needs no copy of them on the host. That requires an
// optimizer that devices implement (host.Moves). The moments are the optimizer's state for each weight.
type Follower interface {
	// Follow makes the replica upload the moments from leader whenever its own blocks get a new version. Its own optimizer then only
	// counts updates.
	Follow(leader *engine.Blocks)
}

// newMember returns the member for the next device, with its blocks. The caller sets its Replica. r.blocks are the caller's blocks.
func (r *replica) newMember(c engine.Config) (*member, error) {
	if len(r.members) == 0 {
		return &member{blocks: r.blocks}, nil
	}
	_, canFollow := r.members[0].Replica.(Follower)
	m := &member{isFollower: canFollow && host.Moves(c.Training)}
	numWeights, groups := len(r.blocks.Weights), c.Training.Groups // what the member's optimizer updates
	// A follower shares the caller's weights and needs no moments on the host. Its optimizer only counts updates, so it gets a
	// single dummy weight for each group.
	if m.isFollower {
		m.blocks = &engine.Blocks{Layout: r.blocks.Layout, Live: r.blocks.Live, Weights: r.blocks.Weights, Buffers: make([]float32, len(r.blocks.Buffers))}
		numWeights = len(groups)
		groups = make([]optim.Group, numWeights)
		for i := range groups {
			groups[i] = optim.Group{Lo: i, Hi: i + 1}
		}
	} else {
		m.blocks = engine.NewBlocks(c.Network, r.blocks.Proxies.Len())
	}
	o, err := optim.New(c.Training.Optimizer, numWeights, groups)
	if err != nil {
		return nil, err
	}
	// Train sets the optimizer, and allocates the sums of a step. The member's blocks have the same sizes and settings as the caller's.
	m.blocks.Train(o, r.blocks.Extra.Len())
	m.blocks.StillLive = r.blocks.StillLive
	m.blocks.Clipping = make([]float32, len(r.blocks.Clipping))
	return m, nil
}

// updateCounts is the part of the optimizer's state that counts the updates of each group. It follows the moments.
func updateCounts(b *engine.Blocks) []float32 {
	return b.Optimizer.Block()[len(host.Moments(b)):]
}
