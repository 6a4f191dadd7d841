package kube

const (
	// storedPerMinute is how many bytes a pod is assumed to write and upload in a minute: 50 MB/s.
	storedPerMinute = 60 * 50_000_000
	// lastCheckpoints are the one that may be on its way when a pod is stopped, and that of the last step.
	lastCheckpoints = 2
)

// GraceSeconds is the time that a stopped pod has for its checkpoint, in whole minutes.
func (j *Job) GraceSeconds() int64 {
	return 60 * (1 + lastCheckpoints*j.Needs.Checkpoint/storedPerMinute)
}
