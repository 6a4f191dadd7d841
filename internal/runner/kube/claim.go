package kube

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path"
	"slices"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// A command makes its own PersistentVolumeClaim if its output is on this machine, or if its local inputs have no other volume to go to.
// The claim is ReadWriteMany if --storage-class names a class that offers that mode, and otherwise ReadWriteOnce. The default class is not
// asked for ReadWriteMany, because some single-node classes accept the mode and share nothing. Pods see the claim at these paths.
const (
	ownMount  = "/mnt/metrix"
	ownInputs = ownMount + "/inputs"
	ownRuns   = ownMount + "/runs"
)

// claimedOutput returns the path after which the claim for the given runs is named: the folder of a single run, or else --out.
// folders are the folders of the runs, relative to --out. A sweep is always named after --out.
func (s *Submission) claimedOutput(folders []string) string {
	if len(folders) == 1 && !s.Order.Sweeps() {
		return vfs.Abs(s.Order.folder(folders[0]))
	}
	return vfs.Abs(s.Order.Out)
}

// claimName returns the name of the claim for an output path: the path's last element and a short hash of the whole. A repeated command
// thus finds its claim again. jobName only makes the name valid for Kubernetes.
func claimName(output string) string {
	return jobName(fmt.Sprintf("metrix-%.30s-%.4x", path.Base(output), sha256.Sum256([]byte(output))))
}

// addClaim names the command's own claim, and adds it to the volumes of all pods. It adopts a claim of that name that an earlier
// command has used, but creates none; createClaim does that later.
func (s *Submission) addClaim(ctx context.Context) error {
	var folders []string
	for _, r := range s.mainRuns() { // all runs but the twins, which repeat a run without mixup
		folders = append(folders, r.Folder)
	}
	s.output = s.claimedOutput(folders)
	s.claim = claimName(s.output)
	if err := s.Mount(s.claim + ":" + ownMount); err != nil {
		return fmt.Errorf("%s is where pods have the files of this machine; give each --volume another path", ownMount)
	}
	// OneNode stands for ReadWriteOnce. An existing claim overrides it in adoptClaim.
	s.volumeOf(ownMount).OneNode = s.StorageClass == ""
	// The claim has no files of other users, so Kubernetes may give it to the pods' group.
	s.AllowsFSGroup = true
	// Without a cluster to ask, there is no existing claim to adopt.
	if !s.hasCluster {
		return nil
	}
	found, err := getClaim(ctx, s.Namespace, s.claim)
	if err != nil || !s.isClaimInUse(found) {
		return err
	}
	return s.adoptClaim(ctx, found)
}

// isClaimInUse reports whether a claim is bound to a volume or mounted by a Job, and is not being deleted. claim may be nil.
// Any other claim is empty, and is recreated with the flags of this command.
func (s *Submission) isClaimInUse(claim *object) bool {
	if claim == nil || claim.Metadata.DeletionTimestamp != "" {
		return false
	}
	return claim.bound() || slices.ContainsFunc(s.existingJobs, func(o object) bool { return o.mounts(s.claim) })
}

// adoptClaim continues with the claim of an earlier command, whose class and access mode cannot change.
func (s *Submission) adoptClaim(ctx context.Context, claim *object) error {
	s.claimExists = true
	s.reportCapacity(claim)
	s.volumeOf(ownMount).OneNode = !slices.Contains(claim.Spec.AccessModes, "ReadWriteMany")
	if class := claim.Spec.StorageClassName; s.StorageClass != "" && s.StorageClass != class {
		// deletion returns a kubectl command line for the user, which deletes what the command has in the cluster so far.
		return cli.Usage(fmt.Errorf("the claim %s has the storage class %q, which cannot be changed; leave out --storage-class to continue on it, "+
			"or discard it with the runs that have not been fetched: %s", s.claim, class, deletion(ctx, s.Namespace, s.objects(madeSoFar))))
	}
	return nil
}

// reportCapacity tells the user once how large the volume of a claim is, since a storage class may round the request up to a size that
// costs much more. It does nothing if claim is nil or has no volume yet.
func (s *Submission) reportCapacity(claim *object) {
	if claim == nil || s.capacity != "" || claim.Status.Capacity.Storage == "" {
		return
	}
	s.capacity = claim.Status.Capacity.Storage
	s.Events.Fieldf("volume", "%s, bound to the claim %s", s.capacity, s.claim)
}

// findClaim returns the command's own claim, or nil. If the claim is being deleted, it completes the deletion and returns nil.
func (s *Submission) findClaim(ctx context.Context) (*object, error) {
	found, err := getClaim(ctx, s.Namespace, s.claim)
	if err != nil || found == nil || found.Metadata.DeletionTimestamp == "" {
		return found, err
	}
	return nil, s.removeClaim(ctx)
}

// removeClaim deletes the command's own claim. It first deletes any temporary pod that a killed command has left, since even a pod that
// has ended blocks the deletion.
func (s *Submission) removeClaim(ctx context.Context) error {
	// All commands with this claim have the same key, and so the same name for their temporary pod. remove waits until it is gone.
	if err := remove(ctx, s.Namespace, "pod", temporaryName(s.key())); err != nil {
		return err
	}
	if err := remove(ctx, s.Namespace, "pvc", s.claim); err != nil {
		return fmt.Errorf("the claim %s cannot be deleted (%w); delete the Jobs and pods that '%s' lists under Used By",
			s.claim, err, kubectlHint(ctx, s.Namespace, "describe", "pvc", s.claim))
	}
	s.claimExists = false
	s.capacity = ""
	return nil
}

// packAndSizeClaim returns the size to request for the claim, such as "12Gi". The inputs are the local datasets and models that will be
// copied to it. A dataset travels as a pack, so it is packed here, in a cache folder of this machine, to learn its size.
func (s *Submission) packAndSizeClaim(ctx context.Context) (string, error) {
	var bytes int64
	for _, in := range s.inputs {
		if err := in.pack(ctx, packFolder(s.key())); err != nil {
			return "", err
		}
		size, err := in.files.totalBytes()
		if err != nil {
			return "", err
		}
		bytes += size
	}
	return s.sizeFor(bytes), nil
}

// sizeFor returns a claim size with room for inputs of the given bytes, and for what the runs write. s.Runs includes the twins.
// A run's refit trains its selected model again with the held-out images, in a subfolder.
func (s *Submission) sizeFor(bytes int64) string {
	for _, r := range s.Runs {
		// Runs write to the claim only if their output is to be fetched to this machine.
		if s.fetches && !r.Finished {
			// Needs.Disk is what one run writes. It counts twice, to leave room for the refit.
			bytes += 2 * r.Needs.Disk
		}
	}
	const spareGiB = 1
	return fmt.Sprint(gib(plusAQuarter(bytes))+spareGiB, "Gi")
}

// accessMode returns the access mode of the command's own claim.
func (s *Submission) accessMode() string {
	if s.volumeOf(ownMount).OneNode {
		return "ReadWriteOnce"
	}
	return "ReadWriteMany"
}

// createClaim makes the command's own claim, with the access mode of its Volume.
func (s *Submission) createClaim(ctx context.Context) error {
	size, err := s.packAndSizeClaim(ctx)
	if err != nil {
		return err
	}
	mode := s.accessMode()
	spec := fields{"accessModes": []string{mode}, "resources": fields{"requests": fields{"storage": size}}}
	if s.StorageClass != "" {
		spec["storageClassName"] = s.StorageClass
	}
	manifest, _ := json.Marshal(fields{ // strings always marshal
		"apiVersion": "v1", "kind": "PersistentVolumeClaim",
		"metadata": fields{
			"name":        s.claim,
			"labels":      fields{"app.kubernetes.io/name": "metrix", "app.kubernetes.io/part-of": "metrix"},
			"annotations": fields{"metrix.dev/output": s.output},
		},
		"spec": spec,
	})
	_, err = kubectl(ctx, s.Namespace, string(manifest), "create", "-f", "-")
	// An interrupted request may have arrived, so the claim then counts as existing.
	s.claimExists = err == nil || ctx.Err() != nil
	if err != nil {
		return fmt.Errorf("a claim of %s cannot be made in the namespace %s; choose another --storage-class or --namespace, or put --out on a --volume: %w", size, s.Namespace, err)
	}
	s.Events.Fieldf("claim", "%s, %s, %s", s.claim, size, mode)
	return nil
}
