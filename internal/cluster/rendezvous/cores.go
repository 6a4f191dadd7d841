package rendezvous

import (
	"fmt"
	"math/bits"
	"os"
	"runtime"
	"strings"
)

// Cores returns this task's share of the usable cores, which are the cores that its process may use.
func (j Job) Cores(usable int) int { return j.share(usable, runtime.NumCPU(), launcherCores()) }

// share divides the cores of a node among its tasks. binding is the number of cores to which this process is bound. A task that
// mpirun has bound to some cores shares them only with the tasks of the same binding, such as the tasks on its socket.
func (j Job) share(usable, binding, node int) int {
	switch {
	case j.CPUs > 0:
		return min(j.CPUs, usable)
	case j.underMPI() && usable == binding: // otherwise a container's quota limits all tasks together
		return max(1, min(usable, node/j.LocalSize))
	}
	return max(1, usable/j.LocalSize)
}

// Confined reports whether mpirun's binding leaves this task at most half of its share of the node.
func (j Job) Confined() bool {
	return j.underMPI() && 2*runtime.NumCPU() <= launcherCores()/j.LocalSize
}

func (j Job) underMPI() bool { return j.Launcher == MPI || j.Beside == MPI }

// launcherCores counts the cores of the parent process, mpirun or its daemon. Inside an allocation or a container, these are fewer than
// the machine's.
func launcherCores() int {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", os.Getppid())) // without the file, no binding is known
	return max(allowedCores(string(status)), runtime.NumCPU())
}

// allowedCores counts the bits of the affinity mask in a text of proc_pid_status(5).
func allowedCores(status string) (cores int) {
	_, mask, _ := strings.Cut(status, "\nCpus_allowed:")
	mask, _, _ = strings.Cut(mask, "\n")
	for _, digit := range mask {
		cores += bits.OnesCount(uint(max(0, strings.IndexRune("0123456789abcdef", digit))))
	}
	return cores
}
