package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"
)

// release is the number of the newest release. scripts/version.sh reads it for the wheel, the archives, the images and the chart.
const release = "0.8.0"

// The linker sets these variables, with the flags that scripts/version.sh prints.
var (
	version  string
	registry string // HOST/PATH of the container images that were built with this program
	imageTag string
)

// Revision returns the commit that the program was built from, or "" if the build did not record it.
func Revision() string {
	info, _ := debug.ReadBuildInfo()
	return buildSetting(info, "vcs.revision")
}

func buildSetting(info *debug.BuildInfo, key string) string {
	if info == nil {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == key {
			return s.Value
		}
	}
	return ""
}

// Version says which version of metrix this program is, and how it was built.
func Version() string {
	v := version
	if v == "" {
		info, _ := debug.ReadBuildInfo()
		v = versionOf(info)
	}
	return fmt.Sprintf("%s (%s, %s/%s)", v, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// versionOf gives a plain go build the version that scripts/version.sh would. Only the release's tag has the bare number,
// so that two commits never look alike.
func versionOf(info *debug.BuildInfo) string {
	commit := buildSetting(info, "vcs.revision")
	if commit == "" || info.Main.Path != "github.com/metrixml/metrix" { // the commit of a program that extends metrix is not metrix's
		return release + "+unknown"
	}
	if info.Main.Version == "v"+release {
		return release
	}
	v := fmt.Sprintf("%s+g%.12s", release, commit)
	if buildSetting(info, "vcs.modified") == "true" {
		v += ".dirty"
	}
	return v
}

// Image returns the container image with that name, such as metrix-worker, that was built with this program.
// It is empty if the build named no registry.
func Image(name string) string {
	if registry == "" {
		return ""
	}
	return registry + "/" + name + ":" + imageTag
}
