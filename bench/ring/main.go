// Command ring is one rank of bench/ring.sh: it sums gradients with the other ranks as a training step does, and
// prints the seconds that a sum takes and the processor seconds of this rank. Rank 0 is also the NATS server, unless
// the gradients go through NATS. Then the server is a process of its own, whose processor seconds rank 0 adds to its own.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime/debug"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/run"
)

// options are the flags.
type options struct {
	address, certificates, wire string
	floats, rounds              int
	summed, plaintext, nats     bool
}

func main() {
	var o options
	cfg := allreduce.DefaultConfig()
	rank := flag.Int("rank", 0, "")
	issue := flag.Bool("issue", false, "only write the certificates")
	serve := flag.Bool("serve", false, "only be the server of ranks with -nats")
	short := flag.Bool("short", false, "the same as -wire short")
	verbose := flag.Bool("verbose", false, "also print the bytes that this rank sends for a sum, and a hash of the sums")
	flag.IntVar(&cfg.World, "world", 2, "")
	flag.StringVar(&o.address, "address", "127.0.0.1", "of rank 0")
	flag.StringVar(&o.certificates, "certificates", "", "their folder")
	flag.IntVar(&o.floats, "floats", 25_000_000, "")
	flag.IntVar(&o.rounds, "rounds", 5, "")
	flag.StringVar(&o.wire, "wire", "exact", "exact, short or byte, as train.wire; byte implies -summed")
	flag.BoolVar(&o.summed, "summed", false, "each rank has the sums of several shards, as with several devices")
	flag.BoolVar(&o.plaintext, "plaintext", false, "do not encrypt, as with --transport tcp")
	flag.BoolVar(&o.nats, "nats", false, "send gradients through the server, as with --transport nats")
	flag.Parse()
	if *short {
		o.wire = "short"
	}
	exitOn(o.check())
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(cli.GCPercent)
	}
	cfg.Run, cfg.Generation, cfg.Rank, cfg.Apart = "bench", 1, run.Rank(*rank), !o.nats
	switch {
	case *issue:
		exitOn(credentials.Issue(o.certificates))
	case *serve:
		s, err := startServer(o, cfg.World)
		exitOn(err)
		exitOn(s.wait())
	default:
		r, err := takePart(cfg, o)
		exitOn(err)
		line := fmt.Sprintf("%.4f %.4f", r.seconds, r.cpu)
		if *verbose {
			line += fmt.Sprintf(" %d %016x", r.sent, r.hash)
		}
		fmt.Println(line)
	}
}

func (o options) check() error {
	if _, known := sumFormats[o.wire]; !known {
		return fmt.Errorf("-wire is %q; use exact, short or byte", o.wire)
	}
	if o.floats < 1 || o.rounds < 1 {
		return errors.New("-floats and -rounds must be at least 1")
	}
	return nil
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "ring:", err)
		os.Exit(1)
	}
}
