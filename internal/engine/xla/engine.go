package xla

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/engine"
)

// revision is raised whenever the programs round differently than before. Version 0.1.0 has revision 1.
const revision = 3

// device is the engine on a device.
type device struct {
	*client
	precision engine.Precision
}

var (
	_ engine.Redescribed  = (*device)(nil)
	_ engine.Watched      = (*device)(nil)
	_ engine.Accelerated  = (*replica)(nil)
	_ engine.PixelLocker  = accelerator{}
	_ engine.LossReporter = accelerator{}
)

// Name implements engine.Engine.
func (*device) Name() string { return "xla" }

// Description implements engine.Engine.
func (d *device) Description() string {
	return fmt.Sprintf("%s [revision %d]", d.description(d.version), revision)
}

// EarlierDescriptions implements engine.Redescribed. It lists the form of release 0.7.0, then revision 2, then revision 1, which wrote
// no number, and then the form of release 0.1.0, which did not name the versions of the libraries beside the plugin either.
func (d *device) EarlierDescriptions() []string {
	earlier := d.description(d.earlierVersion)
	return []string{earlier + " [revision 3]", earlier + secondRevision, earlier, d.description(d.pluginVersion)}
}

const secondRevision = " [revision 2]"

// IsEarlier reports whether a checkpoint's description is that of an earlier revision of this engine. Descriptions are a stored
// format. Version 0.1.0 stored none.
func IsEarlier(description string) bool {
	return description == "" || strings.HasSuffix(description, secondRevision)
}

func (d *device) description(version string) string {
	text := fmt.Sprintf("xla: %s (%s), plugin %s with PJRT 0.%d, %v", d.deviceName, version, filepath.Base(d.path), d.minor, d.precision)
	if d.fusesAttention() {
		text += ", fused attention"
	}
	return text
}
