package workerprocess

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/run"
)

// This file has a standalone worker's dealings with its output folder: the claim on it, and the check that the result is there.
// A supervised worker neither claims the output folder, nor looks for the result, nor starts the refit: metrix train does all that.

// supervised reports whether metrix train has started this worker, or another program runs it in its own process.
func (p *Process) supervised() bool { return p.inHostProgram || cli.Supervised() }

// claimFolder returns the place that holds the claims on the output folder. store is that folder if it is in an object store, and
// otherwise nil.
func (p *Process) claimFolder(store *bucket.Folder) *claim.Folder {
	if store != nil {
		return claim.InStore(store, "") // The empty path means the folder itself.
	}
	return claim.OnDisk(p.Out)
}

// isAbandoned reports whether no process has a claim on the output folder. If workers end together, that is true at least for the last.
func (p *Process) isAbandoned(ctx context.Context, store *bucket.Folder) bool {
	ctx, cancel := context.WithTimeout(ctx, reportPatience)
	defer cancel()
	holder := p.claimFolder(store).Active(ctx) // If all claims look outdated, Active waits to see whether one is renewed.
	return holder == nil && ctx.Err() == nil   // After a timeout, it is not known whether there is a holder.
}

// claim claims the output folder for the run, and leaves the address of its coordinators there. It waits only until waiting ends. The
// returned context ends with ctx, when another run takes the folder, and on release. Unless there is an error, the caller must call
// release, which gives up the claim.
func (p *Process) claim(ctx, waiting context.Context, client *api.Client, store *bucket.Folder) (_ context.Context, release func(), err error) {
	if p.supervised() {
		return ctx, func() {}, nil
	}
	folder := p.claimFolder(store)
	if store == nil {
		_ = os.MkdirAll(p.Out, 0o777) // the claim reports any error
	}
	status, err := p.status(waiting, client) // This is what the coordinators know of the run.
	if status == nil {
		return ctx, nil, cmp.Or(err, fmt.Errorf("run %s was removed while this worker got ready", p.Run))
	}
	// Claims with the same Owner share the folder. It includes the run's creation time, because a run of another cluster may have
	// the same name. The time also changes if the coordinators lose this run and it is created again.
	me := claim.Holder{Owner: fmt.Sprint(p.Group, " ", p.Run, " ", status.Created.UnixNano()), Command: "a worker of run " + p.Run, Group: p.Group, Worker: p.Name}
	me.Cards = cardsOf(p.gpus) // The claim lists this worker's GPUs, so that workers notice if they share one.
	// The claim of another owner shares the folder if it is of the same coordinator group and, if it is a worker's, that worker is
	// a member of this run.
	sharesFolder := func(other claim.Holder) bool {
		if other.Group != p.Group {
			return false
		}
		// A claim without a worker is that of a metrix train. Each has a group of its own, so this is the one whose coordinators this
		// worker uses.
		if other.Worker == "" {
			return true
		}
		current, _ := p.status(waiting, client)
		return current != nil && slices.ContainsFunc(current.Members, func(m api.MemberStatus) bool { return m.Worker == other.Worker })
	}
	// Claim also checks that the folder can store checkpoints. It fails if another run has the folder.
	held, err := rundir.Claim(waiting, folder, p.Out, me, sharesFolder)
	if err != nil {
		return ctx, nil, err
	}
	p.warnOfSharedGPUs(waiting, folder, me, status.Members)
	if store == nil {
		// This file lets metrix status find the coordinators from the folder. That command says so if the file is missing.
		_ = rundir.Cluster{NATS: p.NATS, Group: p.Group, TLS: vfs.Abs(p.TLS)}.Publish(p.Out)
	}
	guarded, cancel := held.Guard(ctx)
	return guarded, func() {
		cancel()
		held.Release()
		// The last process that leaves a folder on a disk removes the coordinators' address from it. Writing returns a process that
		// still has a claim, or nil.
		if store == nil && rundir.Writing(ctx, p.Out) == nil {
			_ = rundir.Withdraw(p.Out) // an address that stays behind is harmless: it leads to no run
		}
	}, nil
}

// checkResultIsHere makes sure that the result of a finished run is in this worker's output folder, and not only in that of another
// job whose run has the same name. own is what this worker has computed, or nil if it took no part.
func (p *Process) checkResultIsHere(ctx context.Context, client *api.Client, own *scoring.Result, log *slog.Logger) error {
	if p.supervised() {
		return nil
	}
	stored, err := rundir.FetchResult(ctx, p.Out)
	// Ended says that the workers have done their part, even if the refit is still pending.
	if err == nil && stored.Ended() && stored.Run == run.ID(p.Run) {
		return nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("run %s has finished, but its result cannot be read: %w", p.Run, err)
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	spec, _ := client.Describe(ctx, run.ID(p.Run)) // after an error, the place of the result is unknown
	// This worker took part, and the run was created with the same output path, so that path is a different folder on each host.
	if own != nil && spec.Out == vfs.Abs(p.Out) {
		log.Warn("the workers do not share their output folder; the result is on the host of rank 0", "folder", p.Out)
		return nil
	}
	checkpointHint := ""
	if s, _ := p.status(ctx, client); s != nil && s.Checkpoint != nil {
		checkpointHint = "; its last checkpoint is " + s.Checkpoint.Path
	}
	return cli.Usage(fmt.Errorf("run %s has finished, but its result is not in %s%s. To train into this folder, give the run another name "+
		"(--set name=NAME, or --run), or free the name with metrix runs remove %s", p.Run, p.Out, checkpointHint, p.Run))
}
