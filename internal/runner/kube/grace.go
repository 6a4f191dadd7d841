package kube

const (
	// storedPerMinute is how many bytes a pod is assumed to write and upload in a minute: 50 MB/s.
	storedPerMinute = 60 * 50_000_000
	// lastCheckpoints counts the checkpoints that a stopped pod must store: one that may be in progress, and one for the last step.
	lastCheckpoints = 2
)

// GraceSeconds is the time that a stopped pod has for its checkpoint, in seconds. It is a whole number of minutes.
func (j *Job) GraceSeconds() int64 {
	return 60 * (1 + lastCheckpoints*j.Needs.Checkpoint/storedPerMinute)
}
