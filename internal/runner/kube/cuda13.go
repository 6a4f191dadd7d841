package kube

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// needsCUDA13 finds, in the labels of a node, the GPUs whose results the cuBLAS of CUDA 12 can corrupt: by their model, or by
// the machine types of Amazon and Google that have them.
var needsCUDA13 = regexp.MustCompile(`(?i)\b(g?b[23]00|a4x?-(high|max)gpu)\b`)

// gpuLabels are the labels that name a node's GPU or its machine type, as a JSONPath of kubectl.
const gpuLabels = `jsonpath={range .items[*].metadata.labels}{.nvidia\.com/gpu\.product} {.cloud\.google\.com/gke-accelerator} {.node\.kubernetes\.io/instance-type} {end}`

// adviseOnCUDA says how to get an image with CUDA 13 if the pods may get a GPU that needs one. An image's content cannot be seen from
// here, so its name must say that it has CUDA 13. If the nodes cannot be listed, the workers refuse such a GPU.
func (s *Submission) adviseOnCUDA(ctx context.Context) {
	if s.GPUs == 0 || strings.Contains(s.Image, "cuda13") {
		return
	}
	var selector []string
	for _, label := range slices.Sorted(maps.Keys(s.Pool)) {
		selector = append(selector, label+"="+s.Pool[label])
	}
	gpu := needsCUDA13.FindString(fmt.Sprint(selector, s.Patch.Spec["nodeSelector"]))
	if gpu == "" && s.hasCluster {
		labels, _ := query(ctx, s.Namespace, "get", "nodes", "--selector="+strings.Join(selector, ","), "-o", gpuLabels)
		gpu = needsCUDA13.FindString(labels)
	}
	if gpu != "" {
		s.Events.Warnf("the workers can get nodes with %s, where CUDA 12 can silently corrupt results. Unless %s has CUDA 13, build such an image with "+
			"'make images IMAGES=worker-gpu CUDA=13 TAG=cuda13 REGISTRY=HOST/PATH PUSH=yes', and add --image HOST/PATH/metrix-worker-gpu:cuda13.", gpu, s.Image)
	}
}
