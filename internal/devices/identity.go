package devices

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/engine/cuda"
	"github.com/metrixml/metrix/internal/engine/gpudriver"
	"github.com/metrixml/metrix/recipe"
)

// EnvVisible names the variable that restricts NVIDIA's GPUs.
const EnvVisible = "CUDA_VISIBLE_DEVICES"

// GPU is a physical GPU or a MIG instance that a worker can take.
type GPU struct {
	UUID string
	// Instance is the value of EnvVisible with which a worker sees this MIG instance as its GPU 0. It is empty for a physical GPU.
	Instance string
}

// CanUseGPUs reports whether this program has an engine for GPUs.
func CanUseGPUs() bool { return cuda.Built || Accelerated() }

// TakesGPUs reports whether the workers of a recipe would compute on GPUs here, with any engine.
func TakesGPUs(r *recipe.Recipe) bool {
	e, err := Of(r, "")
	return err == nil && (OnGPU(r) || cuda.Built && (e.Name == "cuda" || e.Name == "auto"))
}

// Identify lists the GPUs that this process sees. It is nil unless the driver has a UUID for each.
func Identify() (gpus []GPU) {
	for _, gpu := range gpudriver.GPUs() {
		if gpu.UUID == "" {
			return nil
		}
		gpus = append(gpus, GPU{UUID: gpu.UUID})
	}
	return gpus
}

// listedInstances returns the MIG instances in EnvVisible, if it begins with one.
func listedInstances() (instances []string) {
	for item := range strings.SplitSeq(os.Getenv(EnvVisible), ",") {
		item = strings.TrimSpace(item)
		switch {
		case strings.HasPrefix(item, "MIG-"):
			instances = append(instances, item)
		case len(instances) == 0:
			return nil
		}
	}
	return instances
}

// instanceTimeout bounds the wait for the driver's answers about MIG instances.
const instanceTimeout = time.Minute

// Instances lists the MIG instances in EnvVisible that have the same name as the first: an instance of another size would count as
// another engine. The result is nil unless the variable lists several instances, with UUIDs. CUDA may show a process only the first
// instance, so this program is started once for each.
func Instances(ctx context.Context) []GPU {
	listed := listedInstances()
	if len(listed) < 2 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, instanceTimeout)
	defer cancel()
	answers := make([]gpudriver.GPU, len(listed))
	var asking sync.WaitGroup
	for i, instance := range listed {
		asking.Go(func() { answers[i] = queryInstance(ctx, instance) })
	}
	asking.Wait()
	if answers[0].UUID == "" {
		return nil
	}
	var gpus []GPU
	for i, answer := range answers {
		repeated := slices.ContainsFunc(gpus, func(gpu GPU) bool { return gpu.UUID == answer.UUID })
		if answer.UUID != "" && answer.Name == answers[0].Name && !repeated {
			gpus = append(gpus, GPU{UUID: answer.UUID, Instance: listed[i]})
		}
	}
	return gpus
}

// queryInstance starts a process that sees only the given MIG instance, and returns what it reports, or the zero GPU on failure.
func queryInstance(ctx context.Context, instance string) gpudriver.GPU {
	program, err := os.Executable()
	if err != nil {
		return gpudriver.GPU{}
	}
	cmd := exec.CommandContext(ctx, program, "doctor", "--driver")
	cmd.Env = append(os.Environ(), EnvVisible+"="+instance)
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	var survey gpudriver.Survey
	if err != nil || json.Unmarshal(out, &survey) != nil || len(survey.GPUs) == 0 {
		return gpudriver.GPU{}
	}
	return survey.GPUs[0]
}
