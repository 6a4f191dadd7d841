package checkpoint

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Format is the version of the manifest that this package writes, and the newest it reads. A new key needs no new version, as long
// as older releases may ignore it.
const Format = 1

// ErrNewer says that a newer release has written a checkpoint. Such a checkpoint counts as intact, and this package neither
// replaces nor deletes it.
var ErrNewer = errors.New("a newer metrix is needed")

const (
	manifestName     = "manifest.json"
	extension        = ".safetensors" // of every file of tensors
	maxManifestBytes = 16 << 20
	maxFiles         = 64 // files of tensors in one checkpoint
)

// Manifest describes a checkpoint. Save fills in Format and Files.
type Manifest struct {
	Format     int               `json:"format"`
	Run        string            `json:"run"`         // the run's ID
	RecipeHash string            `json:"recipe_hash"` // with Seed, tells Save whether a stored checkpoint is of the same recipe
	Recipe     string            `json:"recipe"`      // canonical YAML
	Step       int64             `json:"step"`        // optimizer steps applied
	Seed       uint64            `json:"seed"`
	Metrics    json.RawMessage   `json:"metrics,omitempty"` // scores of the evaluation at this step
	Files      map[string]File   `json:"files"`             // Files is indexed by file name, such as "model.safetensors".
	Extra      map[string]string `json:"extra,omitempty"`   // entries of other packages, which this one only stores; see the constants below

	// The following fields are options of Save, and are not stored.

	// Continues is called if the folder has a checkpoint of this step with another recipe, and gets that recipe's YAML. If it reports
	// that both recipes reach the same state at this step, Save keeps that checkpoint. If it is nil or reports false, Save fails.
	Continues func(recipe string) bool `json:"-"`
	// Progress, if not nil, receives the bytes of every tensor file while Save writes them, so that the caller can count them.
	Progress io.Writer `json:"-"`
}

// TrainedOn is the key in Manifest.Extra for the digest of the classes that the network was trained on; see
// dataset.Split.ClassDigest.
const TrainedOn = "classes"

// These constants serve to notice that a machine rounds differently from the one that computed a checkpoint.
const (
	// Engine is the key in Manifest.Extra for the description of the engine: its version, hardware and libraries. Up to version 0.7.0
	// only checkpoints of xla have it, and those of 0.1.0 never do.
	Engine = "engine"
	// Arithmetic is the key in Manifest.Extra for the fingerprint of the processor's rounding (worker.Arithmetic). Checkpoints up to
	// version 0.7.0 lack it.
	Arithmetic = "arithmetic"
	// OtherEngine is the message for when xla resumes from an earlier release's checkpoint with another description, or none.
	OtherEngine = "the checkpoint is of an earlier version of the engine xla, or of other hardware or libraries; training resumes from it, but rounds differently from here on"
)

// File is the expected hash and size of a file of the checkpoint.
type File struct {
	SHA256 string `json:"sha256"`
	Bytes  int64  `json:"bytes"`
}

// validGroup matches the allowed names of a group of tensors. The name becomes a file name.
var validGroup = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,63}$`)

// check validates a manifest, without a look at the files that it lists. Its errors begin with "its", since the caller names the
// checkpoint.
func (m *Manifest) check() error {
	switch {
	case m.Format > Format:
		return fmt.Errorf("its manifest has format %d; this version reads up to %d, so %w", m.Format, Format, ErrNewer)
	case m.Format < 1:
		return fmt.Errorf("its manifest has format %d; formats start at 1", m.Format)
	case m.Step < 0:
		return fmt.Errorf("its manifest names step %d; steps start at 0", m.Step)
	case len(m.Files) == 0 || len(m.Files) > maxFiles:
		return fmt.Errorf("its manifest lists %d files; a checkpoint has 1 to %d", len(m.Files), maxFiles)
	}
	for name, f := range m.Files {
		group, ok := strings.CutSuffix(name, extension)
		if !ok || !validGroup.MatchString(group) {
			return fmt.Errorf("its manifest lists a file %q; names are letters, digits, '-' and '_' with %s", name, extension)
		}
		if f.Bytes < 0 || len(f.SHA256) != 2*sha256.Size { // The hash has two hexadecimal digits for each byte.
			return fmt.Errorf("its manifest gives %s the size %d and the hash %q", name, f.Bytes, f.SHA256)
		}
	}
	return nil
}

// readManifest reads and checks the manifest in the folder.
func readManifest(folder string) (Manifest, error) {
	src, err := readBounded(filepath.Join(folder, manifestName), maxManifestBytes)
	if err != nil {
		return Manifest{}, err
	}
	return decodeManifest(src)
}

// decodeManifest parses and checks the JSON of a manifest.
func decodeManifest(src []byte) (Manifest, error) {
	// The format is decoded first, since a newer format may have other types under the same keys.
	var version struct{ Format int }
	if err := json.Unmarshal(src, &version); err != nil {
		return Manifest{}, fmt.Errorf("its %s is not valid JSON: %w", manifestName, err)
	}
	m := Manifest{Format: version.Format}
	if m.Format > Format {
		return Manifest{}, m.check() // This gives the ErrNewer.
	}
	if err := json.Unmarshal(src, &m); err != nil {
		return Manifest{}, fmt.Errorf("its %s is not a manifest: %w", manifestName, err)
	}
	return m, m.check()
}

// readBounded reads a whole file, and fails if it has more than maxBytes bytes.
func readBounded(path string, maxBytes int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	src, err := io.ReadAll(io.LimitReader(f, maxBytes+1))
	if err == nil && int64(len(src)) > maxBytes {
		err = fmt.Errorf("%s is larger than %d bytes", path, maxBytes)
	}
	return src, err
}

// Hash identifies the checkpoint in the folder: the SHA-256, in hexadecimal, of its manifest, which
// holds the hashes of everything else.
func Hash(folder string) (string, error) {
	src, err := readBounded(filepath.Join(folder, manifestName), maxManifestBytes)
	if isFailedRead(err) {
		return "", fmt.Errorf("checkpoint: %s cannot be used: %w", folder, asPredicate(err))
	}
	if err != nil {
		return "", fmt.Errorf("checkpoint: hash %s: %w", folder, err)
	}
	sum := sha256.Sum256(src)
	return hex.EncodeToString(sum[:]), nil
}
