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

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/models/pretrained"
)

// A model from huggingface.co is copied to the cluster as a part of Hugging Face's cache, which the pods then read offline. That way it
// keeps its name in the recipe, in the checkpoints and in the model card. The cache has a folder for each model:
//
//	MODEL/snapshots/COMMIT/config.json     the files of a commit
//	MODEL/refs/main                        the commit of a branch
//	MODEL/.no_exist/COMMIT/FILE            an empty file, which says that the commit has no FILE
//
// A tree lists what is to be copied: the files or folders in names, relative to root, and the empty files in blank, which only the
// copy has.

// podHubCache is Hugging Face's cache in a pod, whose home is /tmp.
const podHubCache = "/tmp/.cache/huggingface/hub"

// hubRemedy follows the error of a pod that cannot download a model.
const hubRemedy = "pods without internet get a model from this machine only with --wait, and with a dataset on this machine or on a --volume; " +
	"otherwise put the folder that 'hf download NAME --local-dir FOLDER' makes in the bucket, and give its URL with --set model.pretrained=URL"

// missingModel returns the model that a pod says it cannot download. errorLine is the pod's error, which may end in a tag with a code
// and a subject, here the model's name. The result is false for any other error.
func missingModel(errorLine string) (hub.Name, bool) {
	e := event.Parse(errorLine)
	if e.Code != event.ModelUnreachable {
		return hub.Name{}, false
	}
	return hub.Parse(e.Subject)
}

// hubName returns the name of a run's initial model, if that is one of huggingface.co.
func hubName(r Planned) (hub.Name, bool) {
	name, named := hub.Parse(r.Pretrained)
	// Shared is false for a local file or folder whose path only looks like such a name.
	return name, named && pretrained.Shared(r.Pretrained)
}

// cachedModel returns the files that pods need of a model in this machine's Hugging Face cache, relative to the model's folder there.
// Of the weight files, it takes the one whose SHA-256 is hash, and any shards. If hash is empty, it takes all of them.
func cachedModel(ctx context.Context, name hub.Name, hash string) (tree, error) {
	client := hub.New(name, nil) // nil asks for no reports of progress.
	// File returns a file's path in the cache, and downloads it if necessary. OpenCLIP models name their configuration differently.
	config, err := client.File(ctx, "config.json")
	if err != nil {
		config, err = client.File(ctx, "open_clip_config.json")
	}
	if err != nil {
		return tree{}, err
	}
	// config is MODEL/snapshots/COMMIT/config.json, and the tree's root is MODEL.
	snapshot := filepath.Dir(config)
	commit := filepath.Base(snapshot)
	files := tree{root: filepath.Dir(filepath.Dir(snapshot))}
	found, err := os.ReadDir(snapshot)
	if err != nil {
		return files, err
	}
	// OriginalsFile belongs to a model that metrix has exported. It is the only file that is needed from a subfolder.
	candidates := []string{pretrained.OriginalsFile}
	for _, e := range found {
		candidates = append(candidates, e.Name())
	}
	for _, candidate := range candidates {
		file := path.Join("snapshots", commit, candidate)
		if isNeededByPods(files.root, file, hash) {
			files.names = append(files.names, file)
		}
	}
	if _, err := os.Stat(filepath.Join(files.root, "refs")); err == nil { // refs maps branches to commits
		files.names = append(files.names, "refs")
	}
	// This machine has loaded the model without the optional files that it lacks. Empty .no_exist files tell an offline pod to do the same.
	for _, optional := range append([]string{"config.json", "open_clip_config.json", "processor_config.json", "preprocessor_config.json"}, pretrained.OriginalsFiles()...) {
		if !slices.Contains(files.names, path.Join("snapshots", commit, optional)) {
			files.blank = append(files.blank, path.Join(".no_exist", commit, optional))
		}
	}
	return files, nil
}

// isNeededByPods reports whether a file below root describes the model, or holds the weights with the given hash. The files of
// originals, which an export of metrix may have, are always needed.
func isNeededByPods(root, file, hash string) bool {
	name := path.Base(file)
	info, err := os.Stat(filepath.Join(root, file))
	switch {
	case err != nil || info.IsDir():
		return false
	case path.Ext(name) == ".json" || name == path.Base(pretrained.OriginalsFile) || name == pretrained.FlatOriginalsFile:
		return true
	case path.Ext(name) != ".safetensors" && path.Ext(name) != ".bin":
		return false
	// The shards of a model have names such as model-00001-of-00002.safetensors.
	case strings.Contains(name, "-of-") || hash == "":
		return true
	}
	sum, err := checksum(root, file, info.Size())
	return err != nil || sum == hash // copying reports the error
}

// findHubModel completes an input, which is something of this machine that pods need a copy of. The copy becomes a Hugging Face cache
// with only this model, so its root is the folder above MODEL. hash is that of the weights.
func (in *input) findHubModel(ctx context.Context, name hub.Name, hash string) error {
	model, err := cachedModel(ctx, name, hash)
	if err != nil {
		return err
	}
	inCache := func(files []string) (all []string) {
		for _, file := range files {
			all = append(all, path.Join(filepath.Base(model.root), file))
		}
		return all
	}
	in.files = tree{root: filepath.Dir(model.root), names: inCache(model.names), blank: inCache(model.blank)}
	in.name = "hub-" + keyOf(name.String(), hash) // keyOf is a short hash, so the same model always gets the same folder.
	return nil
}

// mostModels limits the number of initial models that one command lends to the pods.
const mostModels = 32

// askForPlan has a pod make the plan of the runs in an order. It lends the pod each model of this machine that the pod
// cannot download, and asks again.
func (s *Submission) askForPlan(ctx context.Context, pod *Temporary, order Order) (Answer, error) {
	for {
		answer, err := pod.Ask(ctx, Question{Order: order})
		name, isMissing := missingModel(answer.Error)
		if !isMissing {
			return answer, err
		}
		// A model is lent only with --wait, and only once, so that the loop ends if the copy does not help.
		if !s.Wait || slices.Contains(s.lentModels, name) || len(s.lentModels) >= mostModels {
			return answer, fmt.Errorf("in the cluster, %w; %s", err, hubRemedy)
		}
		s.lentModels = append(s.lentModels, name)
		if lendErr := s.lend(ctx, pod, name); lendErr != nil {
			return answer, fmt.Errorf("the pods cannot download %s, and it cannot be copied from this machine: %w", name, lendErr)
		}
	}
}

// lend copies a model to the Hugging Face cache of a temporary pod. It first downloads the model to this machine, if necessary.
func (s *Submission) lend(ctx context.Context, pod *Temporary, name hub.Name) error {
	s.Events.Infof("The pods cannot download %s, so they get it from this machine.", name)
	network, err := pretrained.Find(ctx, name.String(), nil)
	if err != nil {
		return err
	}
	// Find returns nil if the name is that of a local folder.
	if network == nil {
		return errors.New("a folder of that name is in the way; run the command in another directory")
	}
	model, err := cachedModel(ctx, name, network.SHA256)
	if err != nil {
		return err
	}
	return pod.put(ctx, model, path.Join(podHubCache, filepath.Base(model.root)))
}
