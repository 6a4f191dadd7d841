package rendezvous

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/metrixml/metrix/internal/storage/parts"
)

func TestTaskOfEachLauncher(t *testing.T) {
	const array = "SLURM_JOB_ID=7 SLURM_ARRAY_TASK_ID=5 SLURM_ARRAY_TASK_MIN=1 SLURM_ARRAY_TASK_STEP=2 SLURM_ARRAY_TASK_COUNT=4"
	for variables, want := range map[string]parts.Task{
		"":                                      {Count: 1},
		"SLURM_JOB_ID=7 SLURM_NTASKS=4":         {Count: 1},
		"SLURM_STEP_NUM_TASKS=4 SLURM_PROCID=3": {Rank: 3, Count: 4},
		"RANK=1 WORLD_SIZE=2":                   {Rank: 1, Count: 2},
		"OMPI_COMM_WORLD_SIZE=3 OMPI_COMM_WORLD_RANK=2": {Rank: 2, Count: 3},
		array: {Rank: 2, Count: 4},
		array + " SLURM_STEP_NUM_TASKS=2 SLURM_PROCID=1":     {Rank: 5, Count: 8},
		"JOB_COMPLETION_INDEX=2":                             {Rank: 2, Count: parts.Unknown},
		"JOB_COMPLETION_INDEX=2 PET_NNODES=3":                {Rank: 2, Count: 3},
		"JOB_COMPLETION_INDEX=1 RANK=5 WORLD_SIZE=8":         {Rank: 5, Count: 8},
		"PET_NNODES=1:2 PET_NODE_RANK=1 RANK=1 WORLD_SIZE=2": {Rank: 1, Count: parts.Unknown},
		"PET_NNODES=1:2 PET_NODE_RANK=0 RANK=0 WORLD_SIZE=1": {Count: 1},
		"PET_NNODES=1:1 PET_NODE_RANK=0 RANK=0 WORLD_SIZE=4": {Count: 1},
		"PET_NNODES=2:3 JOB_COMPLETION_INDEX=2":              {Rank: 2, Count: parts.Unknown},
		"PET_NNODES=2:3":                                     {Count: 1},
		"RANK=9 WORLD_SIZE=2":                                {},
		"JOB_COMPLETION_INDEX=x":                             {},
	} {
		values := map[string]string{}
		for variable := range strings.FieldsSeq(variables) {
			name, value, _ := strings.Cut(variable, "=")
			values[name] = value
		}
		assert.Equal(t, want, Task(func(name string) string { return values[name] }), variables)
	}
}
