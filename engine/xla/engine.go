package xla

import (
	"fmt"
	"path/filepath"

	"github.com/metrixml/metrix/engine"
)

// revision is raised whenever the programs round differently than before. Version 0.1.0 has the first.
const revision = 2

// device is the engine on a device.
type device struct {
	*client
	precision engine.Precision
}

// Name implements engine.Engine.
func (*device) Name() string { return "xla" }

// Description implements engine.Engine.
func (d *device) Description() string {
	attention := ""
	if d.fusesAttention() {
		attention = ", fused attention"
	}
	return fmt.Sprintf("xla: %s (%s), plugin %s with PJRT 0.%d, %v%s [revision %d]", d.kind, d.version, filepath.Base(d.path), d.minor, d.precision, attention, revision)
}
