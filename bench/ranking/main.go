// Command ranking compares the host's CPU time for a search of SOP's size, alone and beside a GPU. README.md has the method.
//
//	go run ./bench/ranking [-dim 512] [-noise 1.2] [-common 0] [-rounds 1]
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"runtime"
	"runtime/pprof"
	"slices"
	"syscall"

	"github.com/metrixml/metrix/internal/engine/gpurank"
	"github.com/metrixml/metrix/internal/eval/ranking"
	"github.com/metrixml/metrix/internal/eval/ranking/rankingtest"
	"github.com/metrixml/metrix/retrieval"
)

var (
	images  = flag.Int("images", 60502, "that are queries and gallery")
	dim     = flag.Int("dim", 512, "of an embedding")
	noise   = flag.Float64("noise", 1.2, "within a class, which sets the recall")
	common  = flag.Float64("common", 0, "length of a direction that all embeddings share, as before training")
	rounds  = flag.Int("rounds", 1, "in which both sides are timed")
	profile = flag.String("profile", "", "file for a CPU profile of the host beside a GPU, in the last round")
)

func main() {
	flag.Parse()
	if err := compare(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func compare(ctx context.Context) error {
	if *images < 1 || *dim < 1 {
		return errors.New("-images and -dim must be at least 1")
	}
	rows, device := rankingtest.Rows(*images, *dim, *noise, *common), new(replaying)
	ranker := ranking.Ranker{Devices: []gpurank.Device{device}, Wanted: gpurank.OnDevice, Threads: 1, Log: slog.Default()}
	var want, got []retrieval.Result
	alone := func() (err error) {
		want, err = retrieval.Evaluate(ctx, rows, rows, 0, rows.Len(), retrieval.Options{Threads: 1})
		return err
	}
	beside := func() (err error) {
		got, err = ranker.Evaluate(ctx, rows, rows, 0, rows.Len(), false)
		return err
	}
	if err := beside(); err != nil { // This untimed call records the device's answers.
		return err
	}
	for range *rounds {
		host, err := cpuSeconds(alone, "")
		if err != nil {
			return err
		}
		share, err := cpuSeconds(beside, *profile)
		if err != nil {
			return err
		}
		if !slices.Equal(got, want) {
			return errors.New("the results differ")
		}
		fmt.Printf("R@1 %.1f, equal results; host alone %.2f s, beside a GPU %.2f s, ratio %.3f\n", recallAt1(want), host, share, share/host)
	}
	fmt.Printf("the GPU counts %d blocks, and shows the similarities of %d\n", len(device.tallies), len(device.similarities))
	return nil
}

// cpuSeconds times some work, and writes its profile if a file is named.
func cpuSeconds(work func() error, profile string) (float64, error) {
	runtime.GC()
	if profile != "" {
		file, err := os.Create(profile)
		if err != nil {
			return 0, err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return 0, err
		}
		defer pprof.StopCPUProfile()
	}
	var before, after syscall.Rusage
	err := errors.Join(syscall.Getrusage(syscall.RUSAGE_SELF, &before), work(), syscall.Getrusage(syscall.RUSAGE_SELF, &after))
	return float64(after.Utime.Nano()+after.Stime.Nano()-before.Utime.Nano()-before.Stime.Nano()) / 1e9, err
}

func recallAt1(results []retrieval.Result) float64 {
	hits := 0
	for _, r := range results {
		if r.FirstHit == 1 {
			hits++
		}
	}
	return 100 * float64(hits) / float64(len(results))
}
