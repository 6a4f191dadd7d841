package cli

import (
	"fmt"
	"strings"
)

// LocalPath refuses a URL for an output that cannot be in a bucket, because the URL would be taken for a relative path.
// what names the output in the error.
func LocalPath(what, path string) error {
	if !strings.Contains(path, "://") {
		return nil
	}
	return Usage(fmt.Errorf("%s cannot be in a bucket, such as %s; give a path on this machine", what, path))
}
