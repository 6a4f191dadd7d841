//go:build linux

// Cores estimates an upper bound of the CPU engine's speed-up on a machine with more cores than this one. Run it in the checkout's root:
//
//	go run -overlay bench/cores/overlay.json ./bench/cores -work step -cores 1,16,64 model.arch=resnet18
//
// The overlay replaces the loops of package parallel with those of package virtual. Arguments are overrides of the recipe finetune.
// The speed-up is against the first number of cores, so work that smaller tasks add counts against it.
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
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/bench/cores/virtual"
	"github.com/metrixml/metrix/recipe"
)

func main() {
	work := flag.String("work", "step", "what is measured: step, embed or search")
	cores := flag.String("cores", "1,16,64", "numbers of cores")
	loops := flag.Int("loops", 0, "number of loops to list, by the time that cores are idle in them")
	flag.Parse()
	log.SetFlags(0)
	if err := compare(*work, strings.Split(*cores, ","), *loops, flag.Args()); err != nil {
		log.Fatal(err)
	}
}

// compare prints a line for each number of cores. All must give the same result.
func compare(work string, counts []string, loops int, set []string) error {
	measure := map[string]workload{"step": trainingStep, "embed": embedding, "search": headSearch}[work]
	if measure == nil {
		return fmt.Errorf("-work is %q; it must be step, embed or search", work)
	}
	r, err := recipe.Load("recipes/finetune.yaml", slices.Concat(withoutDownload(), set)...)
	if err != nil {
		return err
	}
	var firstTime float64
	var firstHash string
	fmt.Println("cores  CPU, s  elapsed, s  speed-up  result")
	for _, count := range counts {
		cores, err := strconv.Atoi(count)
		if err != nil || cores < 1 || cores > 1024 {
			return fmt.Errorf("-cores has %q; it takes numbers from 1 to 1024", count)
		}
		profile, result, err := measure(context.Background(), r, cores)
		if err != nil {
			return err
		}
		if len(profile.Loops) == 0 {
			return errors.New("no loop was measured; build with -overlay bench/cores/overlay.json")
		}
		hash := hashOf(result)
		firstTime = cmp.Or(firstTime, profile.Elapsed)
		firstHash = cmp.Or(firstHash, hash)
		fmt.Printf("%5d %7.2f %11.3f %9.1f  %s\n", cores, profile.CPU, profile.Elapsed, firstTime/profile.Elapsed, hash)
		if loops > 0 && cores > 1 {
			printLoops(profile, cores, loops)
		}
		if hash != firstHash {
			return errors.New("the result depends on the number of cores")
		}
		debug.FreeOSMemory()
	}
	return nil
}

func hashOf(x []float32) string {
	h := sha256.New()
	_ = binary.Write(h, binary.LittleEndian, x) // A hash takes any floats.
	return fmt.Sprintf("%.8x", h.Sum(nil))
}

// printLoops lists the places where cores are idle longest.
func printLoops(p *virtual.Profile, cores, most int) {
	rest := p.Cost
	for _, c := range p.Loops {
		rest.CPU -= c.CPU
		rest.Elapsed -= c.Elapsed
	}
	p.Loops["outside any loop"] = rest
	idle := func(name string) float64 { return p.Loops[name].Elapsed - p.Loops[name].CPU/float64(cores) }
	names := slices.SortedFunc(maps.Keys(p.Loops), func(a, b string) int { return cmp.Compare(idle(b), idle(a)) })
	for _, name := range names[:min(most, len(names))] {
		fmt.Printf("%13.2f %11.3f            %s\n", p.Loops[name].CPU, p.Loops[name].Elapsed, name)
	}
}
