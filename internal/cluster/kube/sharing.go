package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/bucket"
)

// chooseKind decides whether the Jobs are self-contained, or their workers use the control plane. local says that files of this machine
// are involved. Where kubectl cannot tell, a control plane is assumed.
func (s *Submission) chooseKind(ctx context.Context, local bool) error {
	ownNATS := strings.Contains(fmt.Sprint(s.Patch.Spec), "METRIX_NATS")
	if !local && (s.plane != absent || ownNATS) {
		return nil
	}
	small := slices.ContainsFunc(s.Runs, Planned.usesSmallStore) && s.plane == absent && !bucket.HasEndpoint(ctx)
	var why error
	switch {
	case small:
		why = fmt.Errorf("s3://metrix belongs to the chart, which is not installed in the namespace %s; give the chart's --namespace, or use local folders or your own bucket", s.Namespace)
	case bucket.Is(s.Order.Out) && (s.Order.Workers > 1 || s.More != ""):
		why = errors.New("without a control plane, or with files of this machine, the pods of a run find each other in their output folder, and a bucket cannot be that; " +
			"give --workers 1 (--devices gives it several GPUs), or an --out on this machine or on a --volume, or install the chart and keep all files in the bucket")
	case s.fetches && s.More != "":
		why = errors.New("--more does not go with an --out on this machine; repeat the command with another --workers")
	}
	if why != nil && s.Wait {
		return why
	}
	if why != nil { // the manifests may be for a control plane that is installed later
		if !s.named && len(s.Volumes) == 0 {
			s.Namespace = DefaultNamespace
		}
		s.Say("Warning: these Jobs wait for a control plane in the namespace %s, which has none.", s.Namespace)
		return nil
	}
	s.SelfContained = true
	s.Say("namespace   %s; each Job brings its own coordinator", s.Namespace)
	return nil
}

// share makes sure that the pods of some runs can share their storage, and says where that limits them.
func (s *Submission) share(runs []Planned) error {
	for i, r := range runs {
		if s.SelfContained && bucket.Is(r.Out) && r.Workers > 1 {
			s.Say("Note: a run has one pod instead of %d, because pods without a control plane cannot share a bucket; the result is the same.", r.Workers)
			runs[i].Workers = 1
		}
		s.pods += runs[i].Workers
	}
	for _, v := range s.Volumes {
		switch {
		case s.pods == 1 || !v.OneNode:
		case v.OnePod && slices.ContainsFunc(runs, func(r Planned) bool { return r.Workers > 1 }):
			return fmt.Errorf("the claim %s is ReadWriteOncePod, so the pods of a run cannot share it; give --workers 1, or a claim with ReadWriteMany", v.Claim)
		case v.OnePod:
			s.Say("Note: the claim %s is ReadWriteOncePod, so the runs train one after the other.", v.Claim)
		default:
			s.sayOneNode(v)
		}
	}
	return nil
}

// sayOneNode says that a ReadWriteOnce claim keeps the pods on one node, if there are several, and what to do.
func (s *Submission) sayOneNode(v Volume) {
	remedy := "use a --volume with ReadWriteMany"
	if v.Claim == s.claim {
		remedy = "give --storage-class a class that offers ReadWriteMany, such as one of NFS, EFS, Filestore or NFS shares of Azure Files"
	}
	if s.pods > 1 {
		s.Say("Note: the claim %s is ReadWriteOnce, so all %d pods run on one node, as far as it has room. For several nodes, %s.", v.Claim, s.pods, remedy)
	}
}

// findVolumes finds out how far pods can share the volumes, of which they write only to that of a folder.
func (p *Pods) findVolumes(ctx context.Context, out string) error {
	for i, v := range p.Volumes {
		claim, err := getClaim(ctx, p.Namespace, v.Claim)
		if err != nil {
			return err
		}
		if claim == nil {
			return fmt.Errorf("the namespace %s has no PersistentVolumeClaim %s; '%s' lists its claims, and --namespace names another", p.Namespace, v.Claim, advice(ctx, p.Namespace, "get", "pvc"))
		}
		has := func(mode string) bool { return slices.Contains(claim.Spec.AccessModes, mode) }
		shared := has("ReadWriteMany") || has("ReadOnlyMany") && !v.Holds(out)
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
