// Command scale measures for bench/scale.sh how a group of coordinators and a ring cope with many members. The coordinators are
// child processes. The members are workers inside this process, each with its own connections and an engine that computes nothing.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/natsd"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/worker"
)

func main() {
	members := flag.Int("members", 256, "")                      // number of workers
	program := flag.String("coordinator", "bin/coordinator", "") // path of the coordinator's program
	verbose := flag.Bool("v", false, "")                         // shows the logs of coordinators and members
	flag.Parse()
	debug.SetGCPercent(400) // This one process collects the garbage of all members.
	dir, err := os.MkdirTemp("", "metrix-scale-")
	if err == nil {
		b := &bench{dir: dir, members: *members, verbose: *verbose, stepTimes: make(chan time.Time, 1<<16), killMember: map[int]func(){}}
		interrupted := make(chan os.Signal, 1)
		signal.Notify(interrupted, os.Interrupt, syscall.SIGTERM)
		go func() { b.giveUp(fmt.Errorf("%v", <-interrupted)) }()
		err = errors.Join(b.measure(*program), os.RemoveAll(dir))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "scale:", err)
		os.Exit(1)
	}
}

// giveUp ends the process and the coordinators, and removes the temporary folder.
func (b *bench) giveUp(err error) {
	for _, c := range b.coordinators {
		_ = c.Process.Kill()
		_, _ = c.Process.Wait() // A coordinator writes to the folder until it has ended.
	}
	fmt.Fprintln(os.Stderr, "scale:", errors.Join(err, os.RemoveAll(b.dir)))
	os.Exit(1)
}

// bench is one run with many members.
type bench struct {
	dir          string // temporary folder for the images, the output and the coordinators' logs
	members      int
	verbose      bool
	nats         *natsd.Server
	coordinators []*exec.Cmd
	recipe       *recipe.Recipe
	data         *dataset.Set
	running      sync.WaitGroup // the goroutines of the members
	stepTimes    chan time.Time // times at which members finish steps; buffered, so that many are kept between two readings
	// killMember has a function for each member, by its number, that ends it without notice, as a power cut does.
	killMember map[int]func()

	mu         sync.Mutex     // guards the two fields below
	generation run.Generation // the newest generation of which a member has heard
	// firstHeard is when the first member heard of that generation.
	firstHeard time.Time
}

// measure starts NATS, the coordinators and a run, and times three events: the join that lets training begin, the loss of a member,
// and the join of a new one. coordinatorProgram is the path of the coordinator's executable.
func (b *bench) measure(coordinatorProgram string) error {
	var err error
	if b.nats, err = natsd.Start(natsd.Options{}); err != nil {
		return err
	}
	defer b.nats.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if err := b.startCoordinators(ctx, coordinatorProgram); err != nil {
		return err
	}
	if err := b.prepare(); err != nil {
		return err
	}
	control, err := nats.Connect(b.nats.URL())
	if err != nil {
		return err
	}
	defer control.Close()
	client := api.Dial(control, cli.DefaultGroup)
	// The run has a shard for each member. With MinWorkers, the coordinators make no plan until all members have joined.
	spec := api.Spec{Run: "scale", Recipe: b.recipe.Canonical(), Hash: b.recipe.Hash(), Shards: b.members, MinWorkers: b.members}
	if err := client.Create(ctx, spec); err != nil {
		return err
	}

	// All members but the last join first, so that the first measurement covers a single join.
	for i := range b.members - 1 {
		b.startMember(i)
	}
	for n := 0; n < b.members-1; time.Sleep(100 * time.Millisecond) {
		if n, err = joined(ctx, client); err != nil {
			return err
		}
	}
	b.timeEvent("last join to a plan, and to the first step", func() { b.startMember(b.members - 1) })
	b.timeEvent("one member lost to a plan, and to the next step", b.killMember[b.members/2])
	b.timeEvent("one join to a plan, and to the next step", func() { b.startMember(b.members) })

	for _, end := range b.killMember {
		end()
	}
	b.running.Wait()
	return b.stopCoordinators()
}

// stopCoordinators ends the coordinators, and prints the peak memory and the CPU time of each.
func (b *bench) stopCoordinators() error {
	for _, c := range b.coordinators {
		_ = c.Process.Signal(syscall.SIGTERM)
		if err := c.Wait(); err != nil {
			return fmt.Errorf("coordinator: %w", err)
		}
		used := c.ProcessState.SysUsage().(*syscall.Rusage) // Linux gives Maxrss in kilobytes.
		fmt.Printf("coordinator: %.0f MB, %.1f processor seconds\n", float64(used.Maxrss)/1e3, c.ProcessState.UserTime().Seconds()+c.ProcessState.SystemTime().Seconds())
	}
	return nil
}

// timeEvent causes an event, and prints how long it takes until a member hears of a new generation, and until a step is done in it.
// It skips the queued steps that had ended before the new generation was heard of.
func (b *bench) timeEvent(what string, event func()) {
	b.mu.Lock()
	earlierGeneration := b.generation
	b.mu.Unlock()
	start := time.Now()
	event()
	for {
		stepEnd := <-b.stepTimes
		b.mu.Lock()
		generation, firstHeard := b.generation, b.firstHeard
		b.mu.Unlock()
		if generation > earlierGeneration && stepEnd.After(firstHeard) {
			fmt.Printf("%s: %.2f s, %.2f s\n", what, firstHeard.Sub(start).Seconds(), stepEnd.Sub(start).Seconds())
			return
		}
	}
}

// startCoordinators starts a group of three coordinators, which are killed when ctx ends.
func (b *bench) startCoordinators(ctx context.Context, program string) error {
	peers := map[string]string{}
	// Each coordinator must know the Raft addresses of all, so free ports are found first, by listening on them briefly.
	for _, id := range []string{"c0", "c1", "c2"} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		peers[id] = l.Addr().String()
		if err := l.Close(); err != nil {
			return err
		}
	}
	list := fmt.Sprintf("c0=%s,c1=%s,c2=%s", peers["c0"], peers["c1"], peers["c2"])
	for id, address := range peers {
		c := exec.CommandContext(ctx, program, "--id", id, "--raft-addr", address, "--peers", list, "--nats", b.nats.URL(), "--data-dir", filepath.Join(b.dir, id))
		if b.verbose {
			c.Stderr = os.Stderr
		}
		if err := c.Start(); err != nil {
			return err
		}
		b.coordinators = append(b.coordinators, c)
	}
	return nil
}

// prepare generates a dataset, and parses a recipe with a shard for each member. Half of the classes train, so each shard gets one.
// The recipe has too many steps to end by itself.
func (b *bench) prepare() (err error) {
	folder := filepath.Join(b.dir, "images")
	if err := dataset.Synth(context.Background(), folder, dataset.SynthConfig{Classes: 2 * b.members, Images: 2, Side: 16, Seed: 1}); err != nil {
		return err
	}
	if b.data, err = dataset.Open(folder, "sop"); err != nil {
		return err
	}
	b.recipe, err = recipe.Parse("scale", fmt.Appendf(nil, `
name: scale
data: {size: 16, resize: 16}
model: {arch: conv4, width: 8, dim: 16, norm: group}
loss: {form: multi_similarity}
mix: {level: none}
batch: {classes: %d, images: 2, shards: %d}
train: {steps: 1000000, eval_every_epochs: 0}
`, b.members, b.members), nil)
	return err
}

// startMember starts member i on a goroutine. It has one NATS connection for the coordinators and one for the ring.
// If the member ends without having been killed, the whole program fails.
func (b *bench) startMember(i int) {
	ctx, cancel := context.WithCancel(context.Background())
	control, err := nats.Connect(b.nats.URL(), nats.Timeout(time.Minute)) // The timeout is long because the machine is busy.
	ring, err2 := nats.Connect(b.nats.URL(), nats.Timeout(time.Minute))
	if err = errors.Join(err, err2); err != nil {
		b.giveUp(err)
	}
	b.killMember[i] = func() {
		control.Close()
		ring.Close()
		cancel()
	}
	log := slog.New(slog.DiscardHandler)
	if b.verbose {
		log = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("member", i)
	}
	links := &allreduce.Links{NATS: ring, Logger: log}
	// idle is the engine that computes nothing.
	cfg := worker.Config{
		Run: "scale", Name: fmt.Sprint("w", i), Host: fmt.Sprint("host", i), Recipe: b.recipe, Data: b.data, Engine: idle{}, Threads: 1,
		Coordinator: api.Dial(control, cli.DefaultGroup), Out: filepath.Join(b.dir, "out"), Logger: log,
		// A worker calls Connect for each generation, which is how the bench learns of a new plan. Direct sends the frames through shared
		// memory or TCP where it can, and otherwise over NATS.
		Connect: func(rc allreduce.Config) (allreduce.Transport, error) {
			b.noteGeneration(rc.Generation)
			t, err := allreduce.NATS(ring, rc)
			if err != nil {
				return nil, err
			}
			return allreduce.Direct(t, rc, links), nil
		},
		OnStep: func(run.Step, scoring.Loss) {
			select {
			case b.stepTimes <- time.Now():
			default: // Nobody is reading, so the time is dropped.
			}
		},
	}
	b.running.Go(func() {
		_, err := worker.Run(ctx, cfg)
		if ctx.Err() == nil && !control.IsClosed() {
			b.giveUp(fmt.Errorf("member %d: %w", i, err))
		}
	})
}

// noteGeneration records when the first member hears of a generation.
func (b *bench) noteGeneration(g run.Generation) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if g > b.generation {
		b.generation, b.firstHeard = g, time.Now()
	}
}

// joined returns the number of members that have joined the run.
func joined(ctx context.Context, client *api.Client) (int, error) {
	s, err := client.Status(ctx)
	if err != nil || len(s.Runs) == 0 {
		return 0, err
	}
	return len(s.Runs[0].Members), nil
}
