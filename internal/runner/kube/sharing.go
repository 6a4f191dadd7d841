package kube

import (
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/storage/bucket"
)

// share makes sure that the pods of some runs can share their storage, and says where that limits them. It may lower the Workers
// of a run, each of which is a pod, and it counts all pods in s.podCount.
func (s *Submission) share(runs []Planned) error {
	for i, r := range runs {
		if s.SelfContained && bucket.Is(r.Out) && r.Workers > 1 {
			s.Events.Noticef("a run has one pod instead of %d, because pods without a control plane cannot share a bucket; the result is the same.", r.Workers)
			runs[i].Workers = 1
		}
		s.podCount += runs[i].Workers
	}
	for _, v := range s.Volumes {
		// OneNode says that only one node can mount a volume at a time, and OnePod that only one pod can.
		if s.podCount == 1 || !v.OneNode {
			continue
		}
		switch {
		case v.OnePod && slices.ContainsFunc(runs, func(r Planned) bool { return r.Workers > 1 }):
			return fmt.Errorf("the claim %s is ReadWriteOncePod, so the pods of a run cannot share it; give --workers 1, or a claim with ReadWriteMany", v.Claim)
		case v.OnePod:
			s.Events.Noticef("the claim %s is ReadWriteOncePod, so the runs train one after the other.", v.Claim)
		default:
			s.sayOneNode(v)
		}
	}
	return nil
}

// sayOneNode says that a ReadWriteOnce claim keeps the pods on one node, and what to do. For a single pod it says nothing.
func (s *Submission) sayOneNode(v Volume) {
	remedy := "use a --volume with ReadWriteMany"
	if v.Claim == s.claim { // The command has made this claim itself.
		remedy = "give --storage-class a class that offers ReadWriteMany, such as one of NFS, EFS, Filestore or NFS shares of Azure Files"
	}
	if s.podCount > 1 {
		s.Events.Noticef("the claim %s is ReadWriteOnce, so all %d pods run on one node, as far as it has room. For several nodes, %s.", v.Claim, s.podCount, remedy)
	}
}

// findVolumes reads the claims' access modes, and sets OneNode and OnePod of each volume. Pods write only to the volume that holds out.
func (p *Pods) findVolumes(ctx context.Context, out string) error {
	for i, v := range p.Volumes {
		claim, err := getClaim(ctx, p.Namespace, v.Claim)
		if err != nil {
			return err
		}
		if claim == nil {
			return fmt.Errorf("the namespace %s has no PersistentVolumeClaim %s; '%s' lists its claims, and --namespace names another", p.Namespace, v.Claim, kubectlHint(ctx, p.Namespace, "get", "pvc"))
		}
		has := func(mode string) bool { return slices.Contains(claim.Spec.AccessModes, mode) }
		shared := has("ReadWriteMany") || (has("ReadOnlyMany") && !v.Holds(out))
		p.Volumes[i].OneNode, p.Volumes[i].OnePod = !shared, has("ReadWriteOncePod")
	}
	return nil
}

// Pinned returns a label for each claim that only one node can mount. Pods with the same label are kept on one node.
func (p *Pods) Pinned() (labels []string) {
	for _, v := range p.Volumes {
		if v.OneNode && !v.OnePod {
			labels = append(labels, "claim.metrix.dev/"+jobName(v.Claim))
		}
	}
	return labels
}
