package selfcheck

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// Speed has the throughput and the peak memory of training a ResNet-50 on one device.
type Speed struct {
	BatchSize       int     `json:"batch_size"`
	ImageSize       int     `json:"image_size"`
	ImagesPerSecond float64 `json:"images_per_second"`
	HostBytes       int64   `json:"peak_host_memory_bytes"`
	GPUBytes        int64   `json:"peak_gpu_memory_bytes,omitempty"` // only xla reports it
}

// trainResNet trains with the step of sop/multi_similarity_metrix_feature, or on a CPU with a much smaller step. It returns the speed
// and the parameter hash. The throughput in the step log covers the last 20 steps, and never the first step, which compiles.
func (c *checker) trainResNet(ctx context.Context, name string) (_ *Speed, hash string, err error) {
	s, shards, steps := &Speed{BatchSize: 100, ImageSize: 224}, 4, 40
	if !devices.IsGPU(c.Engine.Name) {
		s, shards, steps = &Speed{BatchSize: 10, ImageSize: 32}, 1, 3
	}
	log, err := c.trainAndReadLog(ctx, name, int64(steps), fmt.Sprintf("model.arch=resnet50 model.width=64 model.dim=512 loss.form=multi_similarity optimizer.lr=1e-4 "+
		"train.eval_every_steps=0 train.checkpoint_every_steps=1000 data.size=%d data.resize=%[1]d batch.classes=%d batch.images=5 batch.shards=%d", s.ImageSize, s.BatchSize/5, shards))
	if err != nil {
		return nil, "", err
	}
	s.ImagesPerSecond, s.HostBytes = log[steps-1].ImagesPerSecond, c.peakBytes
	result, err := rundir.ReadResult(filepath.Join(c.dir, name))
	if err != nil {
		return nil, "", err
	}
	return s, result.ParameterHash, nil
}

// speed times a ResNet-50.
func (c *checker) speed(ctx context.Context) (string, error) {
	defer os.RemoveAll(filepath.Join(c.dir, "speed")) // its checkpoints are large
	s, hash, err := c.trainResNet(ctx, "speed")
	if err != nil {
		return "", err
	}
	c.report.Speed, c.speedHash = s, hash
	worker, _ := os.ReadFile(filepath.Join(rundir.Logs(filepath.Join(c.dir, "speed")), "worker-0.log"))
	peak, _ := findEvent(worker, event.PeakGPUMemory)
	_, _ = fmt.Sscan(peak.Subject, &s.GPUBytes) // The figure stays 0 without that event.
	text := fmt.Sprintf("ResNet-50, batch %d, %d px: %.1f images/s, peak memory %s", s.BatchSize, s.ImageSize, s.ImagesPerSecond, usertext.Bytes(s.HostBytes))
	if s.GPUBytes > 0 {
		text += " on the host and " + usertext.Bytes(s.GPUBytes) + " on the GPU"
	}
	return text, nil
}

// resnet50 checks that the run of speed is reproducible. cuDNN chooses its algorithms by shape, so a reproducible small CNN proves
// nothing about a ResNet-50.
func (c *checker) resnet50(ctx context.Context) (string, error) {
	if c.speedHash == "" {
		return "there is no first run to compare with", errSkipped
	}
	defer c.compileAfresh("resnet50")()
	_, hash, err := c.trainResNet(ctx, "resnet50")
	if err != nil {
		return "", err
	}
	return sameHash("a second run of the ResNet-50", hash, c.speedHash)
}
