package kube

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// An fsGroup changes every file of a writable volume, so only a volume without files of others gets one.
func TestFilesOfOthersKeepTheirOwner(t *testing.T) {
	root, colleague := User{0, 0}, User{1000, 100}
	for name, test := range map[string]struct {
		out           Permissions
		user, refusal string
		fsGroup       bool
	}{
		"a new volume":             {out: Permissions{Owner: root, Mode: 0o755, Empty: true}, user: "65532", fsGroup: true},
		"that volume after a run":  {out: Permissions{Owner: User{0, imageUser}, Mode: 0o775, Given: true}, user: "65532", fsGroup: true},
		"open to all":              {out: Permissions{Owner: root, Mode: 0o777, Empty: true}, user: "65532"},
		"a colleague's folder":     {out: Permissions{Owner: colleague, Mode: 0o700}, user: "1000"},
		"a colleague's empty disk": {out: Permissions{Owner: colleague, Mode: 0o755, Empty: true}, user: "1000"},
		"root's files":             {out: Permissions{Owner: root, Mode: 0o755}, refusal: "runAsUser: UID"},
		"a read-only folder":       {out: Permissions{Owner: colleague, Mode: 0o555}, refusal: "-r-xr-xr-x"},
	} {
		t.Run(name, func(t *testing.T) {
			p := Pods{Volumes: []Volume{{Claim: "runs", Path: "/runs"}}}
			err := p.writeTo(test.out)
			if test.refusal != "" {
				require.ErrorContains(t, err, test.refusal)
				return
			}
			require.NoError(t, err)
			text := manifestOf(t, p, Planned{Out: "/runs/a"})
			require.Contains(t, text, "runAsUser: "+test.user+"\n")
			if test.fsGroup {
				require.Contains(t, text, "fsGroup: 65532\n        fsGroupChangePolicy: OnRootMismatch")
			} else {
				require.NotContains(t, text, "fsGroup:")
				require.NotContains(t, text, "0440", "without the group, Secrets could not be read")
			}
		})
	}
}

func TestTheTemporaryPodOnlyReads(t *testing.T) {
	made := filepath.Join(t.TempDir(), "pod.json")
	scripted(t, `[ $1 != create ] || cat >`+made)
	p := Pods{Volumes: []Volume{{Claim: "runs", Path: "/runs"}}, AllowsFSGroup: true, GPUs: 2}
	require.NoError(t, p.newTemporary(t.Context(), "key", Visit{}).start(t.Context()))
	pod, err := os.ReadFile(made)
	require.NoError(t, err)
	for _, unwanted := range []string{`"fsGroup"`, `"readOnly":false`, `"nvidia.com/gpu":`} {
		require.NotContains(t, string(pod), unwanted)
	}
	require.Contains(t, string(pod), `{"name":"NVIDIA_VISIBLE_DEVICES","value":"void"}`)
	require.Contains(t, string(pod), `"key":"nvidia.com/gpu"`, "the volume may be on a node with GPUs")
}

func TestPermissionsAreThoseOfTheNearestFolder(t *testing.T) {
	v := Volume{Path: t.TempDir()}
	require.NoError(t, os.Mkdir(v.Path+"/lost+found", 0o700))
	p, err := v.Permissions(v.Path + "/team/runs")
	require.NoError(t, err)
	require.True(t, p.Empty)
	require.Equal(t, v.Path, p.Folder)

	require.NoError(t, os.Mkdir(v.Path+"/team", 0o700))
	p, err = v.Permissions(v.Path + "/team/runs")
	require.NoError(t, err)
	require.Equal(t, Permissions{Folder: v.Path + "/team", Owner: User{os.Getuid(), p.Owner.GID}, Mode: fs.FileMode(0o700)}, p)
}
