package xla

import (
	"errors"
	"fmt"

	"github.com/metrixml/metrix/metrix"
)

// Writing the program of a loss takes several times as long as launching it, so a replica writes each program once. The code that
// writes it requests arguments as it goes, through recordArgument. Later steps repeat only these requests.

// script is the program of a shard's loss, with the requests for its arguments.
type script struct {
	program
	requests []request
}

// request gives the program one argument. It must take its data from s alone, and not from variables that it has captured, because
// later steps call it too.
type request func(s *shardLoss) tensor

// outline is all that the program of a shard's loss may depend on, beside the replica's configuration. It is the key under which a script is
// kept, so anything new that changes a program's text needs a field here. The type comparison explains most of them.
type outline struct {
	ownAnchors, anchors      int        // anchors of the shard, and of the whole batch
	rows, values, candidates int        // rows of the batch, values of all their embeddings, and candidates without the memory
	memory, classRows        int        // padded rows of the cross-batch memory; rows of each class if they are in order, or else 0
	firsts, enlarged         int        // first rows of an anchor's mixed pairs; rows of the batch with its mixes within classes
	term                     int        // which term of the loss this is
	counting                 bool       // the summands above zero must be counted first
	ordered, listsBlocks     bool       // the rows are reordered; a list gives the block of each row
	grouped                  groupShape // the groups of negatives

	// The next fields describe the step's metrix.Mix: which of its options are set, and how long its lists are.
	mixes, perPair, mixesMemory, givenRows bool
	pairs                                  metrix.PairType
	hardest, blocks, draws, mixedRows      int

	more any // a comparable value that describes what a program adds to the loss
}

func (s *shardLoss) outline(more any) outline {
	x, mix := s.comparison, s.comparison.Mix
	o := outline{
		ownAnchors: s.anchorCount, anchors: x.anchorCount,
		rows: x.Batch.Size(), values: len(x.Batch.Embeddings), candidates: x.candidateCount(),
		memory: x.paddedMemory, classRows: x.rowsPerClass, firsts: x.firstRowCount, enlarged: len(x.classMixes),
		term: x.loss.term, counting: x.needsCounts,
		ordered: x.order != nil, listsBlocks: x.blockOf != nil, grouped: x.grouping,
		mixes: mix.Weight != 0, perPair: mix.PerPair != nil, mixesMemory: mix.Memory, givenRows: mix.Rows != nil,
		pairs: mix.Pairs, hardest: mix.Hardest, blocks: mix.Blocks, draws: len(mix.Draws), more: more,
	}
	if mix.Rows != nil {
		o.mixedRows = len(mix.Rows.Lambda)
	}
	return o
}

// runScript launches the program of the shard. The first time, it calls write to write the program. Arguments that were given before the call
// remain the program's first arguments. more becomes outline.more.
func (s *shardLoss) runScript(more any, write func() []tensor) ([]handle, error) {
	key := s.outline(more)
	// turn is the index of the shard among those of its device, which selects a loaded copy of the program (copies.go).
	turn := max(0, s.shard-s.comparison.First) / max(1, s.device.deviceCount)
	if known := s.comparison.scripts[key]; known != nil {
		for _, giveArgument := range known.requests {
			giveArgument(s)
		}
		return s.start(known.forShard(turn))
	}
	s.script = &script{}
	before := len(s.arguments)
	results := write()
	// An argument that was not declared through recordArgument would be missing in later steps.
	if unrecorded := len(s.arguments) - before - len(s.script.requests); unrecorded != 0 {
		s.err = errors.Join(s.err, fmt.Errorf("%d arguments of the loss were not recorded", unrecorded))
	}
	if s.err == nil {
		s.script.program = s.program(results...)
		s.comparison.scripts[key] = s.script
	}
	return s.start(s.script.forShard(turn))
}

// recordArgument records a request, and returns its argument.
func (s *shardLoss) recordArgument(r request) tensor {
	s.script.requests = append(s.script.requests, r)
	return r(s)
}

// shardArgument uploads a vector that belongs only to this shard, and gives it to the program.
func shardArgument[E element](s *shardLoss, values func(s *shardLoss) []E) tensor {
	return s.recordArgument(func(s *shardLoss) tensor { return uploadArgument(s.invocation, values(s)) })
}

// batchArgument gives the program a vector that is uploaded once for all shards on the device. name identifies the vector within
// a step, so different vectors need different names.
func batchArgument[E element](s *shardLoss, name string, values func(x *comparison) []E) tensor {
	return s.recordArgument(func(s *shardLoss) tensor {
		v, ok := s.comparison.uploads[name]
		if !ok {
			from := values(s.comparison)
			at, err := upload(s.device, from)
			s.err = errors.Join(s.err, err)
			v = vector{at, len(from)}
			s.comparison.uploads[name] = v
		}
		kind, _ := kindOf[E]()
		return s.argument(kind, v.n, v.at)
	})
}
