// Command ring is one rank of bench/ring.sh: it sums gradients with the other ranks as a training step does, and
// prints the seconds that a sum takes and the processor seconds of this rank. Rank 0 is also the NATS server.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/engine/host"
	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/run"
)

// bucket is how many gradients a step sums at a time.
const bucket = 2 << 20

// options are the flags.
type options struct {
	address, certificates    string
	floats, rounds           int
	short, summed, plaintext bool
}

func main() {
	var o options
	cfg := allreduce.DefaultConfig()
	cfg.Run, cfg.Generation, cfg.Apart = "bench", 1, true
	rank := flag.Int("rank", 0, "")
	issue := flag.Bool("issue", false, "only write the certificates")
	flag.IntVar(&cfg.World, "world", 2, "")
	flag.StringVar(&o.address, "address", "127.0.0.1", "of rank 0")
	flag.StringVar(&o.certificates, "certificates", "", "their folder")
	flag.IntVar(&o.floats, "floats", 25_000_000, "")
	flag.IntVar(&o.rounds, "rounds", 5, "")
	flag.BoolVar(&o.short, "short", false, "round gradients")
	flag.BoolVar(&o.summed, "summed", false, "each rank has the sums of several shards, as with several devices")
	flag.BoolVar(&o.plaintext, "plaintext", false, "do not encrypt, as with --transport tcp")
	flag.Parse()
	cfg.Rank = run.Rank(*rank)
	if *issue {
		exitOn(credentials.Issue(o.certificates))
		return
	}
	seconds, cpu, err := measure(cfg, o)
	exitOn(err)
	fmt.Printf("%.4f %.4f\n", seconds, cpu)
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "ring:", err)
		os.Exit(1)
	}
}

// measure returns the median time of a sum, and the mean processor time.
func measure(cfg allreduce.Config, o options) (seconds, cpu float64, err error) {
	certificates, err := credentials.Load(filepath.Join(o.certificates, string(credentials.Worker)), credentials.Worker)
	if err != nil {
		return 0, 0, err
	}
	if cfg.Rank == 0 {
		s, err := server.NewServer(&server.Options{Host: o.address, NoSigs: true, NoLog: true, MaxPayload: 2 << 20})
		if err != nil {
			return 0, 0, err
		}
		s.Start()
		defer func() {
			for s.NumClients() > 1 { // others still receive what this rank has sent
				time.Sleep(time.Millisecond)
			}
			s.Shutdown()
			s.WaitForShutdown()
		}()
	}
	nc, err := nats.Connect(o.address, nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond))
	if err != nil {
		return 0, 0, err
	}
	for !nc.IsConnected() {
		time.Sleep(10 * time.Millisecond)
	}
	t, err := allreduce.NATS(nc, cfg)
	if err != nil {
		return 0, 0, err
	}
	t = allreduce.Direct(t, cfg, &allreduce.Links{NATS: nc, TLS: certificates.With(credentials.Worker), Plaintext: o.plaintext, Logger: slog.Default()})
	ring, err := allreduce.New(cfg, t)
	if err != nil {
		return 0, 0, errors.Join(err, t.Close())
	}
	var times []float64
	n := o.floats
	b := &engine.Blocks{Sums: make([]float32, n)}
	b.Trunk.Hi, b.Proxies.Hi = n, n
	if o.summed {
		b.Exact = make([]int64, n)
	}
	for i := range o.rounds + 2 { // the first ones connect and fill buffers
		fillGradients(b.Sums, cfg.Rank)
		if o.summed {
			clear(b.Exact)
			if err := exact.Add(b.Exact, b.Sums, cfg.World); err != nil {
				return 0, 0, err
			}
		}
		ctx := context.Background()
		if err := ring.Barrier(ctx, run.Step(i), "start"); err != nil {
			return 0, 0, err
		}
		start, used := time.Now(), processor()
		if err := sum(ctx, ring, cfg, run.Step(i), b, o.short); err != nil {
			return 0, 0, err
		}
		if i >= 2 {
			times = append(times, time.Since(start).Seconds())
			cpu += (processor() - used) / float64(o.rounds)
		}
	}
	slices.Sort(times)
	return times[len(times)/2], cpu, nil
}

// fillGradients writes gradients like those of a network of many layers.
func fillGradients(dst []float32, rank run.Rank) {
	r := random.Of(1, random.Test, uint64(rank))
	some := make([]float32, 1<<16)
	for i := range some {
		some[i] = float32(1e-3 * r.Norm())
	}
	for at, layer := 0, 0; at < len(dst); layer++ {
		scale := float32(1) / float32(1+layer%7)
		for _, v := range some[:min(len(some), len(dst)-at)] {
			dst[at] = v * scale
			at++
		}
	}
}

// sum adds the gradients of all ranks, in buckets.
func sum(ctx context.Context, ring *allreduce.Ring, cfg allreduce.Config, step run.Step, b *engine.Blocks, short bool) error {
	training, wire := &engine.Training{Shards: cfg.World, ClipValue: 10, Short: short}, allreduce.Float32
	if short {
		wire = allreduce.BFloat16
	}
	buckets := make(chan allreduce.Bucket, len(b.Sums)/bucket+1)
	for hi := len(b.Sums); hi > 0; hi -= bucket {
		part := engine.Part{Lo: max(0, hi-bucket), Hi: hi}
		pieces := make([]int, cfg.World)
		for r := range pieces {
			cut := func(r int) int { return part.Len() * r / cfg.World &^ (exact.Block - 1) }
			pieces[r] = cut(r+1) - cut(r)
		}
		pieces[cfg.World-1] += part.Len() % exact.Block
		acc, latest := []int64(nil), part.Of(b.Sums)
		if b.Exact != nil {
			acc, latest = b.Exact[part.Lo:part.Hi], nil
		}
		err := host.Reduce(b, training, part, acc, latest, func(own engine.Summands) error {
			buckets <- allreduce.Bucket{Summands: own, Sums: part.Of(b.Sums), Parts: pieces, Wire: wire} // those of the host stay valid
			return nil
		})
		if err != nil {
			return err
		}
	}
	close(buckets)
	return ring.AllReduceBuckets(ctx, step, "gradients", buckets)
}

// processor is the processor time of this process in seconds.
func processor() float64 {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // cannot fail
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()).Seconds()
}
