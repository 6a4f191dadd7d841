package dataset

import (
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// locate returns the absolute path, with forward slashes, of the file that a table means: the one with exactly this name, or
// one that disk.Text writes so, whose folders are separated as on Windows, or whose accents are written in the other of two ways. Files from a Mac have
// them as characters of their own.
func locate(base, name string) string {
	abs := func(p string) string {
		if p = filepath.ToSlash(p); !path.IsAbs(p) {
			p = path.Join(filepath.ToSlash(base), p)
		}
		return path.Clean(p)
	}
	plain := abs(name)
	if !strings.ContainsAny(name, `\%`) && norm.NFC.IsNormalString(name) && norm.NFD.IsNormalString(name) || isFile(plain) {
		return plain
	}
	slashed := strings.ReplaceAll(name, `\`, "/")
	for _, other := range []string{slashed, norm.NFC.String(slashed), norm.NFD.String(slashed)} {
		if p := abs(other); isFile(p) {
			return p
		}
	}
	return disk.Find(plain)
}
