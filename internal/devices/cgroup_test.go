package devices

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func cgroupFiles(own, mounts string, limits map[string]string) fstest.MapFS {
	files := fstest.MapFS{"proc/self/cgroup": {Data: []byte(own)}, "proc/self/mountinfo": {Data: []byte(mounts)}}
	for name, limit := range limits {
		files[name] = &fstest.MapFile{Data: []byte(limit + "\n")}
	}
	return files
}

func TestTheLowestMemoryLimitAboveAProcessCounts(t *testing.T) {
	const top = "sys/fs/cgroup/"
	for name, files := range map[string]fstest.MapFS{
		"a container": cgroupFiles("", "", map[string]string{top + "memory.max": "600"}),
		"version 2": cgroupFiles("0::/job/step/task\n", "", map[string]string{
			top + "job/memory.max": "600", top + "job/step/memory.max": "700", top + "job/step/task/memory.max": "max", top + "other/memory.max": "1",
		}),
		"version 1": cgroupFiles("5:cpu:/other\n4:memory:/job/step\n0::/\n", "", map[string]string{
			top + "memory/job/memory.limit_in_bytes": "600", top + "memory/other/memory.limit_in_bytes": "1",
		}),
		"a subtree at another place": cgroupFiles("4:memory:/pod/job\n", "30 1 0:26 /pod /cg rw - cgroup cgroup rw,memory\n", map[string]string{
			"cg/job/memory.limit_in_bytes": "600", "cg/memory.limit_in_bytes": "900",
		}),
		"a group outside the namespace": cgroupFiles("0::/../job\n", "", map[string]string{top + "memory.max": "600", top + "job/memory.max": "1"}),
	} {
		require.EqualValues(t, 600, memoryLimit(files), name)
	}
	require.Zero(t, memoryLimit(fstest.MapFS{}))
}

func FuzzMemoryLimit(f *testing.F) {
	f.Add("0::/job/step\n", "30 1 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n")
	f.Add("4:memory:job/../..\n", "30 1 0:26 job / rw - cgroup cgroup memory")
	f.Fuzz(func(t *testing.T, own, mounts string) {
		require.Contains(t, []uint64{0, 600}, memoryLimit(cgroupFiles(own, mounts, map[string]string{"sys/fs/cgroup/job/memory.max": "600"})))
	})
}
