package kube

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// A run comes to this machine in one of two ways. A Submission collects its runs from its own claim, and Pods.Fetch copies a folder of
// any volume. Both end in Temporary.fetchFolder, which makes the copy.

// collect fetches the runs that are complete from the command's own claim. On success, its temporary pod stays as s.fetcher, with which
// the claim is emptied later.
func (s *Submission) collect(ctx context.Context) error {
	if s.claim == "" { // The command needs no claim of its own.
		return nil
	}
	// Commands on this machine that use the same claim take turns, by a lock that s.key names.
	endTurn, err := s.takeTurn(ctx, s.key())
	if err != nil {
		return err
	}
	defer endTurn()
	ownClaim, err := s.findClaim(ctx)
	if err != nil {
		return err
	}
	s.claimExists = ownClaim != nil
	s.reportCapacity(ownClaim) // This tells the user the size of the claim's volume.
	// s.fetches says that the output is a folder of this machine. Otherwise the claim holds only inputs, and has nothing to fetch.
	if !s.fetches {
		return nil
	}
	// A command that was killed just after a run had arrived has left its staging folder behind. So this loop is over s.allJobs,
	// which also has the runs that had finished before. s.Jobs has only those that this command was to run.
	for _, j := range s.allJobs {
		if to := filepath.Join(s.Order.Out, j.Folder); finishedHash(to) != "" {
			_ = os.RemoveAll(stagingOf(to))
		}
	}
	anySucceeded := slices.ContainsFunc(s.Jobs, func(j *Job) bool { return j.Failure == "" })
	allFailed := len(s.Jobs) > 0 && !anySucceeded
	// No pod is needed. fetchRuns then only recognises the runs that another command has fetched already.
	if !s.claimExists || allFailed {
		return s.fetchRuns(ctx, nil)
	}
	// The pod mounts the claim at ownMount, writable so that it can empty it later. ownRuns is the folder of the runs there.
	pod := s.newTemporary(ctx, s.key(), Visit{Writes: ownMount})
	err = pod.start(ctx)
	if err == nil {
		s.runsOnClaim, err = pod.entries(ctx, ownRuns)
	}
	if err == nil {
		err = s.fetchRuns(ctx, pod)
	}
	if err != nil {
		pod.delete(ctx)
		return err
	}
	s.fetcher = pod
	return nil
}

// fetchRuns copies the run of each Job that has not failed from the claim to its local folder. pod may be nil only if s.runsOnClaim
// is empty: no run then gets as far as the copy.
func (s *Submission) fetchRuns(ctx context.Context, pod *Temporary) error {
	for _, j := range s.Jobs {
		to := filepath.Join(s.Order.Out, j.Folder)
		// Each hash is that of a finished run's parameters, and otherwise empty.
		localHash, hashOnClaim := finishedHash(to), s.runsOnClaim[j.Folder].Hash
		// The same command in another terminal may have been quicker. It has then fetched the run, and perhaps deleted the claim.
		isFetched := localHash != "" && (localHash == hashOnClaim || !s.claimExists)
		if isFetched {
			j.Failure = "" // The run is here, whatever has become of its Job.
			continue
		}
		if j.Failure != "" { // A failed Job has nothing to fetch.
			continue
		}
		if hashOnClaim == "" {
			return fmt.Errorf("the Job %s is complete, but the claim %s lacks its result; run '%s', and repeat the command", j.Name, s.claim, kubectlHint(ctx, s.Namespace, "delete", "job", j.Name))
		}
		if !rundir.Vacant(to) {
			return fmt.Errorf("%s was filled while the Job %s ran; move that folder, and repeat the command to fetch the run", to, j.Name)
		}
		// j has the paths that the pods have used, and s.runOf(j) those that the user has given.
		_, err := pod.fetchFolder(ctx, move{from: j.Out, to: to, model: j.Pretrained, localModel: s.runOf(j).Pretrained})
		if err != nil {
			return err
		}
	}
	return nil
}

// Fetch copies a folder on one of the volumes to this machine, as report.Fetch does for other folders, and returns the folders of the
// runs in it. It continues a copy to the same folder that was interrupted.
func (p Pods) Fetch(ctx context.Context, from, to string) (runs []string, err error) {
	p.sayCluster(ctx) // This tells the user which kubectl context is used.
	// The claims' access modes decide where a pod can mount them.
	if err := p.findVolumes(ctx, from); err != nil {
		return nil, err
	}
	from, to = path.Clean(from), filepath.Clean(to)
	// The destination identifies the command, so that a repeated one has the same temporary pod.
	p.Identify(vfs.Abs(to))
	// The pod only reads and copies, which the empty Visit says. p.readFrom chooses the user as whom it runs, from the folder's
	// permissions.
	err = p.visitAsOwner(ctx, from, Visit{}, p.readFrom, func(pod *Temporary) error {
		contents, err := pod.entries(ctx, from)
		if err != nil {
			return err
		}
		if len(contents) == 0 {
			return fmt.Errorf("%s is empty or does not exist on the claim %s", from, p.volumeOf(from).Claim)
		}
		runs, err = pod.fetchFolder(ctx, move{from: from, to: to})
		return err
	})
	return runs, err
}

// stagingOf is the hidden folder, beside the run's folder, into which the run is downloaded. It survives an interrupted or killed command.
func stagingOf(to string) string {
	return filepath.Join(filepath.Dir(to), ".fetching-"+keyOf(filepath.Base(to)))
}

// fetchFolder copies the folder of runs m.from, on a volume, to m.to on this machine, where it appears when it is complete. It returns
// the folders of the runs in it.
func (t *Temporary) fetchFolder(ctx context.Context, m move) ([]string, error) {
	staging := stagingOf(m.to)
	// The files arrive in partial, where an interrupted copy continues. m.apply then rewrites them for this machine's paths.
	// report.FetchWith adds their reports, and leaves the result in ready, which is renamed to the run's folder in one step.
	partial, ready := filepath.Join(staging, "partial"), filepath.Join(staging, "ready")
	if err := rundir.Make(staging); err != nil {
		return nil, err
	}
	if err := salvage(staging, partial); err != nil {
		return nil, err
	}
	if err := t.get(ctx, m.from, partial); err != nil {
		return nil, fmt.Errorf("fetching %s to %s: %w", m.from, m.to, err)
	}
	// FetchWith names the folder copied, which the callback must fill. It deletes that folder if it fails, so an interruption must not
	// cancel it: the download would be lost.
	runs, err := report.FetchWith(context.WithoutCancel(ctx), m.from, ready, func(copied string) error {
		if err := m.apply(partial); err != nil {
			return err
		}
		return os.Rename(partial, copied)
	})
	if err != nil {
		_ = os.Remove(staging) // fails if the folder still has the partial copy
		return nil, err
	}
	if err := syscall.Rename(ready, m.to); err != nil { // unlike os.Rename, it takes the place of an empty folder
		return nil, fmt.Errorf("moving the copy to %s: %w", m.to, err)
	}
	// disk.Sync makes the rename outlast a power cut, since the run on the claim may be deleted next.
	return runs, errors.Join(os.RemoveAll(staging), disk.Sync(filepath.Dir(m.to)))
}

// salvage moves a copy back to partial if a command was killed while finishing it. Files that the command had already rewritten fail
// their checksums, and are fetched again.
func salvage(staging, partial string) error {
	found, err := os.ReadDir(staging)
	for _, e := range found {
		folder := filepath.Join(staging, e.Name())
		if folder == partial {
			continue
		}
		copied := folder
		if strings.HasPrefix(e.Name(), ".") { // the temporary folder of report.FetchWith
			copied = filepath.Join(folder, "copy")
		}
		_ = os.Rename(copied, partial) // on an error, the run is fetched again
		err = errors.Join(err, os.RemoveAll(folder))
	}
	return err
}
