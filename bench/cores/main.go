//go:build linux

// Cores estimates an upper bound of the CPU engine's speed-up on a machine with more cores than this one. Run it in the checkout's root:
//
//	go run -overlay bench/cores/overlay.json ./bench/cores -work step -cores 1,16,64 model.arch=resnet18
//
// The overlay replaces the loops of package parallel with those of package virtual, which time each task and compute how long the
// loop would take on virtual cores. Arguments are overrides of the recipe finetune.
// The speed-up is relative to the first number of cores, so any overhead of splitting the work into smaller tasks lowers it.
// A machine's speed drifts, so each round times all numbers of cores in turn, and the round with the median speed-up is shown.
package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"log"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/bench/cores/virtual"
	"github.com/metrixml/metrix/recipe"
)

func main() {
	name := flag.String("work", "step", "what is measured: step, embed or search")
	cores := flag.String("cores", "1,16,64", "numbers of cores")
	rounds := flag.Int("rounds", 5, "number of timed rounds")
	loops := flag.Int("loops", 0, "number of loops to list, by the time that cores are idle in them")
	flag.Parse()
	log.SetFlags(0)
	if *rounds < 1 {
		log.Fatal("-rounds must be at least 1")
	}
	machines, err := prepare(*name, strings.Split(*cores, ","), flag.Args())
	if err != nil {
		log.Fatal(err)
	}
	for range *rounds {
		if err := timeRound(machines); err != nil {
			log.Fatal(err)
		}
	}
	if err := report(machines, *loops); err != nil {
		log.Fatal(err)
	}
}

// machine is a number of virtual cores, with its work and its timings.
type machine struct {
	*work   // Its function call runs the workload once, and result returns what the calls have computed.
	cores   int
	timings []timing
}

// timing is one round's measurement of a machine. Its speed-up is relative to the first machine in the same round.
type timing struct {
	*virtual.Profile // It has the CPU time and the elapsed time, in seconds, in all (Cost) and for each parallel loop (Loops).
	speedUp          float64
}

// prepare builds the named workload for each number of cores in coreCounts. overrides change the recipe. Each workload is called
// once, so that building its programs and allocating its memory are not timed.
func prepare(name string, coreCounts, overrides []string) (machines []*machine, err error) {
	buildWork := map[string]workload{"step": trainingStep, "embed": embedding, "search": headSearch}[name]
	if buildWork == nil {
		return nil, fmt.Errorf("-work is %q; it must be step, embed or search", name)
	}
	// withoutDownload has the overrides that replace the pretrained weights by random ones.
	r, err := recipe.Load("recipes/finetune.yaml", slices.Concat(withoutDownload(), overrides)...)
	if err != nil {
		return nil, err
	}
	for _, count := range coreCounts {
		cores, err := strconv.Atoi(count)
		if err != nil || cores < 1 || cores > 1024 {
			return nil, fmt.Errorf("-cores has %q; it takes numbers from 1 to 1024", count)
		}
		w, err := buildWork(context.Background(), r, cores)
		if err != nil {
			return nil, err
		}
		if err := w.call(); err != nil {
			return nil, err
		}
		machines = append(machines, &machine{work: w, cores: cores})
	}
	return machines, nil
}

// timeRound measures one call on each machine, and appends the timing to that machine.
func timeRound(machines []*machine) error {
	var firstElapsed float64 // the elapsed time of the first machine
	for _, m := range machines {
		profile, err := virtual.Measure(m.cores, m.call)
		if err != nil {
			return err
		}
		if len(profile.Loops) == 0 {
			return errors.New("no loop was measured; build with -overlay bench/cores/overlay.json")
		}
		firstElapsed = cmp.Or(firstElapsed, profile.Elapsed)
		m.timings = append(m.timings, timing{profile, firstElapsed / profile.Elapsed})
	}
	return nil
}

// report prints a line for each machine. It fails unless all machines have computed the same result. loops is the number
// of loops to list below each line.
func report(machines []*machine, loops int) error {
	var firstHash string
	fmt.Println("cores  CPU, s  elapsed, s  speed-up  least   most  result")
	for _, m := range machines {
		result, err := m.result()
		if err != nil {
			return err
		}
		hash := hashOf(result)
		firstHash = cmp.Or(firstHash, hash)
		slices.SortFunc(m.timings, func(a, b timing) int { return cmp.Compare(a.speedUp, b.speedUp) })
		last := len(m.timings) - 1
		median := m.timings[last/2]
		fmt.Printf("%5d %7.2f %11.3f %9.1f %6.1f %6.1f  %s\n",
			m.cores, median.CPU, median.Elapsed, median.speedUp, m.timings[0].speedUp, m.timings[last].speedUp, hash)
		if loops > 0 && m.cores > 1 {
			printLoops(median.Profile, m.cores, loops)
		}
		if hash != firstHash {
			return errors.New("the result depends on the number of cores")
		}
	}
	return nil
}

// hashOf returns a short hash of the bits of a result.
func hashOf(x []float32) string {
	h := sha256.New()
	_ = binary.Write(h, binary.LittleEndian, x) // Writing floats to a hash cannot fail.
	return fmt.Sprintf("%.8x", h.Sum(nil))
}

// printLoops lists the loops in which cores are idle longest. most limits the length of the list. It adds an entry to p.Loops
// for the work outside all loops.
func printLoops(p *virtual.Profile, cores, most int) {
	rest := p.Cost
	for _, c := range p.Loops {
		rest.CPU -= c.CPU
		rest.Elapsed -= c.Elapsed
	}
	p.Loops["outside any loop"] = rest
	// idle is the time that a core spends without work in a loop, on average.
	idle := func(name string) float64 { return p.Loops[name].Elapsed - p.Loops[name].CPU/float64(cores) }
	names := slices.SortedFunc(maps.Keys(p.Loops), func(a, b string) int { return cmp.Compare(idle(b), idle(a)) })
	for _, name := range names[:min(most, len(names))] {
		fmt.Printf("%13.2f %11.3f            %s\n", p.Loops[name].CPU, p.Loops[name].Elapsed, name)
	}
}
