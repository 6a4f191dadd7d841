// Package rendezvous lets the tasks of a job, which srun, torchrun, mpirun or a user has started, find each other through their shared output folder.
//
// One task leads: it runs the NATS server and the coordinator. Leadership goes by terms. The task that creates the folder term-N leads in
// term N, which needs an atomic mkdir and no file lock. It publishes a Leader there, and the highest term counts (Voter). A task that ends the job for
// all leaves an Outcome. Only the user can read any of this, as the keys of the job's certificates lie beside it.
//
// A task starts the next term when it can neither reach the leader nor see it renew its lease. A task that is connected to the leader never
// starts an election, and a folder that is unreadable or out of date causes none. The election is a pure function of the folder's state and
// the time, and is tested by simulation. Tasks announce their writes to the folder through NATS, so they seldom poll it.
package rendezvous

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/run"
)

// Env is the environment variable that tells a worker the Folder of its job.
const Env = "METRIX_RENDEZVOUS"

// The names in a Folder, which is OUT/.claims/JOB-ID:
//
//	term-N/leader.json  the Leader of term N
//	task-NAME           an empty file for each task that has arrived
//	outcome-NAME        the Outcome with which a task has ended the job
//
// A claim is a file in OUT/.claims that a task renews as a sign of life, and that keeps other runs out (package claim).
const (
	termPrefix    = "term-"
	outcomePrefix = "outcome-"
	taskPrefix    = "task-"
	leaderName    = "leader.json"
)

// Folder is where the tasks of one job meet.
type Folder string

// In returns the Folder of a job inside an output folder.
func In(out string, j Job) Folder { return Folder(filepath.Join(out, claim.Dir, j.ID)) }

// Leader is what the leader of a term tells the other tasks.
type Leader struct {
	Claim        string      `json:"claim"`                // name of the leader's claim, which shows whether it is alive
	Address      string      `json:"address"`              // host:port of the leader's NATS server
	Group        string      `json:"group"`                // name of the coordinator group, by which workers address it on NATS
	Certificates string      `json:"certificates"`         // name of the certificates' folder inside the Folder
	Training     bool        `json:"training,omitempty"`   // all tasks have arrived, in this term or an earlier one
	Assignment   *Assignment `json:"assignment,omitempty"` // nil until the leader has assigned a run
}

// Assignment is the run for which all tasks start workers. A job can have several, one after the other.
type Assignment struct {
	Run    run.ID `json:"run"`
	Out    string `json:"out"`    // the run's folder, relative to the output folder
	Recipe string `json:"recipe"` // the job's complete recipe

	WorkerPerGPU bool `json:"worker_per_gpu,omitempty"` // each GPU gets a worker, even in tasks that would give all GPUs to one worker

	GPUs map[string][]int `json:"gpus,omitempty"` // GPUs of each task, by the name of its claim; see gpushare.Divide
}

// Outcome ends a job for all of its tasks.
type Outcome struct {
	Task  string `json:"task"`            // name of the task that ended the job
	Error string `json:"error,omitempty"` // empty if the job is complete
	Usage bool   `json:"usage,omitempty"` // the error is one that the user must correct
}

// State is what a Folder says at one time.
type State struct {
	Term     int      // the highest term; 0 before the first election
	Leader   *Leader  // nil until the winner of the term has published it
	Outcomes []string // names of the outcome files, which Folder.Outcome reads
	Tasks    []string // names of the tasks that have arrived, including any that have left
}

// Read returns the state of the folder, or the zero State and an error.
func (f Folder) Read() (s State, err error) {
	// Fresh returns its path unchanged, after making an NFS client forget what it has cached, so that other nodes' writes are seen.
	entries, err := os.ReadDir(disk.Fresh(string(f)))
	if err != nil {
		return State{}, err
	}
	for _, e := range entries {
		if number, ok := strings.CutPrefix(e.Name(), termPrefix); ok {
			term, _ := strconv.Atoi(number) // A name without a number counts as term 0.
			s.Term = max(s.Term, term)
		} else if strings.HasPrefix(e.Name(), outcomePrefix) {
			s.Outcomes = append(s.Outcomes, e.Name())
		} else if name, ok := strings.CutPrefix(e.Name(), taskPrefix); ok {
			s.Tasks = append(s.Tasks, name)
		}
	}
	// The file is missing until the winner has published it. The text is then empty, and Leader stays nil.
	text, err := os.ReadFile(disk.Fresh(filepath.Join(f.termFolder(s.Term), leaderName)))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return State{}, err
	}
	s.Leader = parseLeader(text)
	return s, nil
}

// parseLeader returns nil if text is not a valid Leader, or if one of its paths leaves its folder.
func parseLeader(text []byte) *Leader {
	var l Leader
	if json.Unmarshal(text, &l) != nil || !filepath.IsLocal(l.Claim) || !filepath.IsLocal(l.Certificates) || l.Assignment != nil && !filepath.IsLocal(l.Assignment.Out) {
		return nil
	}
	return &l
}

// termFolder returns the path of the folder of term n.
func (f Folder) termFolder(n int) string { return f.Path(termPrefix + strconv.Itoa(n)) }

// Path returns the path of a name in the folder.
func (f Folder) Path(name string) string { return filepath.Join(string(f), name) }

// Arrive makes the folder if it is missing, and notes that a task has come.
func (f Folder) Arrive(task string) error {
	if err := os.MkdirAll(string(f), 0o700); err != nil {
		return err
	}
	return os.WriteFile(f.Path(taskPrefix+task), nil, 0o600)
}

// Elect reports whether this task is the first that asks to lead in a term. It does not create the Folder, which would end up on
// the bare mount point if the file system is not mounted.
func (f Folder) Elect(term int) (won bool, err error) {
	err = os.Mkdir(f.termFolder(term), 0o700)
	if errors.Is(err, fs.ErrExist) {
		return false, nil
	}
	return err == nil, err
}

// Publish tells the other tasks who leads in a term, which this task must have won. A later call replaces the Leader.
func (f Folder) Publish(term int, l Leader) error {
	return writePrivateJSON(filepath.Join(f.termFolder(term), leaderName), l)
}

// End tells all tasks to end. task is the name of the caller, and becomes part of the name of the file.
func (f Folder) End(task string, o Outcome) error {
	return writePrivateJSON(f.Path(outcomePrefix+task), o)
}

// Outcome reads one of the outcomes that State.Outcomes names.
func (f Folder) Outcome(name string) (o Outcome, err error) {
	text, err := os.ReadFile(disk.Fresh(f.Path(name)))
	if err == nil {
		err = json.Unmarshal(text, &o)
	}
	return o, err
}

// writePrivateJSON writes v to a file that only the user can read. The file appears whole or not at all.
func writePrivateJSON(path string, v any) error {
	if err := disk.WritePrivate(path, func(file *os.File) error { return json.NewEncoder(file).Encode(v) }); err != nil {
		return fmt.Errorf("the other tasks cannot be reached through the output folder: %w", err)
	}
	return nil
}

// Remove deletes the folder with the job's certificates. What cannot be deleted is left to RemoveOthers of a later job.
func (f Folder) Remove() {
	_ = os.RemoveAll(string(f))
	_ = os.Remove(filepath.Dir(string(f))) // The folder of the claims goes too, but only if it is empty.
}

// RemoveOthers deletes the Folders beside f, which killed jobs have left. The caller's job must have the claim on the output folder.
func (f Folder) RemoveOthers() {
	entries, _ := os.ReadDir(filepath.Dir(string(f)))
	for _, e := range entries {
		if e.IsDir() && e.Name() != filepath.Base(string(f)) {
			Folder(filepath.Join(filepath.Dir(string(f)), e.Name())).Remove()
		}
	}
}

// Dial connects to the NATS server of the present leader, whatever address is asked for. A NATS client with this dialer therefore
// reconnects to a new leader.
func (f Folder) Dial(network, _ string) (net.Conn, error) {
	s, err := f.Read()
	if s.Leader == nil {
		return nil, cmp.Or(err, errors.New("no task leads the job"))
	}
	return net.DialTimeout(network, s.Leader.Address, time.Second)
}
