package xla

import (
	"errors"
	"fmt"

	"github.com/metrixml/metrix/metrix"
)

// Writing the program of a loss takes several times as long as launching it, so a replica writes each program once. The writer requests
// arguments as it goes, through the method given. Later steps repeat only these requests.

// script is a program of a share, with the requests for its arguments.
type script struct {
	program
	requests []request
}

// request gives the program one argument. It must read the step from its parameter alone, because later steps call it too.
type request func(s *share) tensor

// outline is all that the program of a share may depend on, beside the replica's configuration. It is the key under which a script is
// kept, so anything new that changes a program's text needs a field here. A share is the loss of one shard's anchors (lossprogram.go).
type outline struct {
	ownAnchors, anchors, rows, values, candidates int
	memory, classRows, firsts, enlarged, term     int
	counting, ordered, listsBlocks                bool
	grouped                                       groupShape

	mixes, perPair, mixesMemory, givenRows bool
	pairs                                  metrix.PairType
	hardest, blocks, draws, mixedRows      int

	more any // a comparable value that describes what a program adds to the loss
}

func (s *share) outline(more any) outline {
	x, mix := s.of, s.of.Mix
	o := outline{
		ownAnchors: s.n, anchors: x.anchors, rows: x.Batch.Size(), values: len(x.Batch.Embeddings), candidates: x.candidates(),
		memory: x.memory, classRows: x.classRows, firsts: x.firsts, enlarged: len(x.mixes), term: x.loss.term, counting: x.counting,
		ordered: x.order != nil, listsBlocks: x.blockOf != nil, grouped: x.grouped,
		mixes: mix.Weight != 0, perPair: mix.PerPair != nil, mixesMemory: mix.Memory, givenRows: mix.Rows != nil,
		pairs: mix.Pairs, hardest: mix.Hardest, blocks: mix.Blocks, draws: len(mix.Draws), more: more,
	}
	if mix.Rows != nil {
		o.mixedRows = len(mix.Rows.Lambda)
	}
	return o
}

// perform starts the program of the share. The first time, it calls write to write the program. Arguments that were given before the call
// remain the program's first arguments. more becomes outline.more.
func (s *share) perform(more any, write func() []tensor) ([]handle, error) {
	key := s.outline(more)
	// turn is the index of the shard among those of its device, which selects a loaded copy of the program (copies.go).
	turn := max(0, s.shard-s.of.First) / max(1, s.device.devices)
	if known := s.of.scripts[key]; known != nil {
		for _, r := range known.requests {
			r(s)
		}
		return s.start(known.forShard(turn))
	}
	s.script = &script{}
	before := len(s.arguments)
	results := write()
	// An argument that was not declared through given would be missing in later steps.
	if unrecorded := len(s.arguments) - before - len(s.script.requests); unrecorded != 0 {
		s.err = errors.Join(s.err, fmt.Errorf("%d arguments of the loss were not recorded", unrecorded))
	}
	if s.err == nil {
		s.script.program = s.program(results...)
		s.of.scripts[key] = s.script
	}
	return s.start(s.script.forShard(turn))
}

// given records a request, and returns its argument.
func (s *share) given(r request) tensor {
	s.script.requests = append(s.script.requests, r)
	return r(s)
}

// sent uploads a vector that belongs only to this share, and gives it to the program.
func sent[E element](s *share, values func(s *share) []E) tensor {
	return s.given(func(s *share) tensor { return send(s.invocation, values(s)) })
}

// kept gives the program a vector that is uploaded once for all shares on the device.
func kept[E element](s *share, name string, values func(x *comparison) []E) tensor {
	return s.given(func(s *share) tensor {
		v, ok := s.of.sent[name]
		if !ok {
			from := values(s.of)
			at, err := upload(s.device, from)
			s.err = errors.Join(s.err, err)
			v = vector{at, len(from)}
			s.of.sent[name] = v
		}
		kind, _ := kindOf[E]()
		return s.argument(kind, v.n, v.at)
	})
}
