// Command storage counts the requests that reading a dataset makes of a file server, and derives from them the figures for
// Stanford Online Products (SOP). A phase is one kind of work on the dataset, such as listing, hashing or training (phases.go).
//
//	go run ./bench/storage                  needs strace, which records the system calls and delays them as a server would
//	go run ./bench/storage -load FOLDER     prints the images/s of one epoch of the data loader, for bench/peers/loader.py
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"github.com/metrixml/metrix/dataset"
)

// The size of the dataset that is traced.
const (
	classes  = 256
	perClass = 4
	images   = classes * perClass
)

func main() {
	load := flag.String("load", "", "class folders on which to time the data loader")
	traced := flag.String("traced", "", "class folders on which to run all phases, as the child of strace")
	flag.Parse()
	var err error
	switch ctx := context.Background(); {
	case *load != "":
		err = timeLoader(ctx, *load)
	case *traced != "":
		err = runPhases(ctx, *traced)
	default:
		err = count(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// timeLoader prints the images per second of one epoch of the data loader on all images of a folder, with a thread for each core.
func timeLoader(ctx context.Context, folder string) error {
	set, err := dataset.Open(folder, dataset.LayoutFolder)
	if err == nil {
		set, err = set.With(dataset.Delivery{Decoder: dataset.DecoderTurbo})
	}
	if err != nil {
		return err
	}
	all := set.Pool()
	set, _, err = dataset.NewFiles(ctx, &dataset.Set{Train: all, Test: all.Select(nil)})
	if err != nil {
		return err
	}
	began := time.Now()
	loaded, err := loadEpoch(ctx, set.Train, 224, runtime.GOMAXPROCS(0))
	fmt.Println(float64(loaded) / time.Since(began).Seconds())
	return err
}

// count writes a small dataset, runs this program on it under strace with the flag -traced, and reports on the trace.
func count(ctx context.Context) error {
	work, err := os.MkdirTemp("", "storage-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	folder := filepath.Join(work, dataName)
	if err := writeClasses(folder); err != nil {
		return err
	}
	trace := filepath.Join(work, "trace")
	// strace writes a file for each thread (-ff), with times (-ttt) and the paths of descriptors (-y). It also holds up the calls
	// in delayed, so that readTrace can see how many overlap.
	cmd := exec.CommandContext(ctx, "strace", "--seccomp-bpf", "-ff", "-ttt", "-y", "-o", trace,
		"-e", "trace="+delayed+",read,getdents64,close", "-e", fmt.Sprintf("inject=%s:delay_exit=%d", delayed, delay.Microseconds()),
		os.Args[0], "-traced", folder)
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("running strace: %w", err)
	}
	phases, err := readTrace(trace)
	if err == nil {
		report(phases)
	}
	return err
}

// report prints the counts, and what follows for a server that takes 1 ms for each request.
func report(phases []*phase) {
	const (
		sopImages  = 120053
		sopTest    = 60502 // test images
		sopClasses = 22634
		sampled    = 1024 // images that the phase sampling reads
	)
	seconds := map[string]float64{} // seconds per item, by phase; an item is a class in the listing, and otherwise an image
	fmt.Printf("%-28s %18s %10s\n", "", "requests per item", "in flight")
	for _, p := range phases {
		requestsPerItem := float64(p.requests) / float64(p.items)
		seconds[p.name] = requestsPerItem / 1000 / float64(p.inFlight) // A request takes 1 ms, and inFlight of them overlap.
		fmt.Printf("%-28s %18.1f %10d\n", p.name, requestsPerItem, p.inFlight)
	}
	fmt.Println("\nderived for SOP, at 1 ms for each request:")
	fmt.Printf("%8.1f s to list it as class folders\n", sopClasses*seconds[listing])
	fmt.Printf("%8.1f s before the first step\n", sopImages*seconds[readingMetadata]+sampled*seconds[sampling]+sopTest*seconds[evaluation])
	fmt.Printf("%8.1f s to hash it\n", sopImages*seconds[hashing])
	fmt.Printf("%8.0f images/s in training\n", 1/seconds[training])
}
