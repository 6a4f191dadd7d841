package xla

import (
	"errors"
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
)

// The GPUs wait while the host prepares an update, so a replica writes the update's program only once, as it does for the loss (script.go).
//
// The type update (update.go) is one step of the optimizer. While it writes its program, it declares each argument with a request: a function
// that gives the invocation that argument's buffer. A later update with the same outline reuses the program, and only repeats the requests.

// updateScript is the program of an update, with the requests that prepare its arguments.
type updateScript struct {
	program
	requests []func(u *update) // each must read whatever changes between steps from u, and not from a captured variable
}

// updateOutline is all that the program of an update may depend on, beside the replica's configuration. It is the key of a map, so it
// has no slices.
type updateOutline struct {
	active      engine.Part
	hostReduced bool   // the gradients come from reducedGradients, so the sums do not matter
	averages    bool   // the update also keeps an average of the weights
	sums        string // three letters for each sum: whether it is the proxies', has integers, and has floats, as in "nyn"
}

func (u *update) outline(active engine.Part) updateOutline {
	o := updateOutline{active: active, hostReduced: u.reducedGradients != nil, averages: u.averages != nil}
	if o.hostReduced {
		return o
	}
	var sums []byte
	for _, x := range u.sums {
		sums = append(sums, letter(x.part == u.blocks.Proxies), letter(x.integers != nil), letter(x.shardFloats != nil))
	}
	o.sums = string(sums)
	return o
}

func letter(holds bool) byte {
	if holds {
		return 'y'
	}
	return 'n'
}

// prepare gives the update its arguments, and returns its program.
func (u *update) prepare(active engine.Part) program {
	key := u.outline(active)
	if known := u.updates[key]; known != nil {
		for _, request := range known.requests {
			request(u)
		}
		return known.program
	}
	u.script = &updateScript{}
	u.script.program = u.program(u.writeProgram(active)...)
	// An argument that was declared without recordArgument would be missing in later steps.
	if unrecorded := len(u.arguments) - u.recorded; unrecorded != 0 {
		u.err = errors.Join(u.err, fmt.Errorf("%d arguments of the update were not recorded", unrecorded))
	}
	if u.err == nil {
		u.updates[key] = u.script
	}
	return u.script.program
}

// recordArgument calls request, which declares an argument. If prepare is writing a script, it also records the request for later steps.
func (u *update) recordArgument(request func(u *update) tensor) tensor {
	before := len(u.arguments)
	x := request(u)
	u.recorded += len(u.arguments) - before
	if u.script != nil {
		u.script.requests = append(u.script.requests, func(u *update) { request(u) })
	}
	return x
}
