package installed

import (
	"os"
	"sync"
)

// environment is held while WithoutThreads has changed variables.
var environment sync.Mutex

// WithoutThreads calls load, which loads and starts a numerical library, in such a way that the library neither starts nor pins threads.
//
// metrix calls such libraries from threads of its own. But OpenBLAS starts a thread for each core when it is loaded. And with
// OMP_PROC_BIND or OMP_PLACES, an OpenMP runtime pins each calling thread to the first core, along with all threads that this thread
// starts later. The libraries read their environment variables once, so WithoutThreads restores the old values afterwards.
func WithoutThreads(load func()) {
	environment.Lock()
	defer environment.Unlock()
	for name, value := range map[string]string{
		"OPENBLAS_NUM_THREADS": "1", "OPENBLAS_MAIN_FREE": "1", "OMP_NUM_THREADS": "1",
		"OMP_PROC_BIND": "", "OMP_PLACES": "", "GOMP_CPU_AFFINITY": "", "KMP_AFFINITY": "",
	} {
		old, wasSet := os.LookupEnv(name)
		defer setVariable(name, old, wasSet)
		setVariable(name, value, value != "")
	}
	load()
}

func setVariable(name, value string, set bool) {
	if set {
		_ = os.Setenv(name, value) // the name is valid
	} else {
		_ = os.Unsetenv(name)
	}
}
