package kube

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// Question is a request to metrix job --in-pod, sent as one line of JSON. By default it asks for the plan of Order.
type Question struct {
	Order  Order
	Ended  []Planned // asks for the summary of these runs
	Volume *Volume   // asks for the permissions of Order.Out on this volume
	Names  bool      // asks only for the folders of the order's runs
	Begun  []string  // asks for the recipes of the runs in these folders below Order.Out

	List     string // asks for the entries of this folder
	Describe string // asks for the files below this folder
	Get      string // asks for the bytes of Pieces of this folder, in place of an Answer
	Put      string // is the folder for Files, of which the bytes of Pieces follow the question
	Files    []File
	Pieces   []Piece

	Empty   bool // asks to delete the inputs and the runs Fetched on the claim at List.
	Fetched []string
}

// Answer is the pod's reply to a Question.
type Answer struct {
	Protocol    int // the pod's copyProtocol
	Runs        []Planned
	Folders     []string
	Begun       Recipes
	Permissions Permissions
	Entries     map[string]Entry
	Files       []File
	Lacking     []Piece // the pieces that the folder Put still lacks
	Emptied     bool
	Text, Error string
}

// copyProtocol is the version of the protocol for copying files. A container image with another version is refused.
const copyProtocol = 1

// Entry is a file or folder on a volume.
type Entry struct {
	Hash string // the parameter hash, if the entry holds a finished run
}

// Serve answers one question inside the pod. It passes questions about recipes and results to other.
//
// It returns only when the client closes its input. Kubernetes drops what is still on its way to the client once the process has ended,
// which on a slow link is the end of every long reply (kubernetes/kubernetes#60140).
func Serve(input io.Reader, out io.Writer, other func(Question) (Answer, error)) error {
	in := bufio.NewReader(input)
	line, err := in.ReadBytes('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	var q Question
	if err := json.Unmarshal(line, &q); err != nil {
		return fmt.Errorf("the question cannot be read: %w", err)
	}
	if q.Get != "" {
		err = send(out, q.Get, q.Pieces)
	} else {
		stop := heartbeat(out)
		a, refused := q.answer(in, other)
		stop()
		a.Protocol = copyProtocol
		if refused != nil {
			a.Error = event.OfError(refused).Tagged()
		}
		err = json.NewEncoder(out).Encode(a)
	}
	if err == nil {
		_, err = io.Copy(io.Discard, in)
	}
	return err
}

// heartbeatInterval is far below silenceTimeout, so that a few delayed beats do no harm.
const heartbeatInterval = silenceTimeout / 12

// heartbeat writes white space until stop is called, so that the client can distinguish long work from a dead connection.
func heartbeat(out io.Writer) (stop func()) {
	quit := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-quit:
				return
			case <-time.After(heartbeatInterval):
				_, _ = io.WriteString(out, "\n") // writing the answer reports the error
			}
		}
	}()
	return func() {
		close(quit)
		<-ended
	}
}

func (q Question) answer(in io.Reader, other func(Question) (Answer, error)) (a Answer, err error) {
	switch {
	case q.Put != "":
		a.Lacking, err = accept(q.Put, q.Files, q.Pieces, in)
	case q.Describe != "":
		a.Files, err = describe(q.Describe)
	case q.Empty:
		err = empty(q.List, q.Fetched)
		a.Emptied = err == nil
	case q.List != "":
		a.Entries, err = entries(q.List)
	case q.Volume != nil:
		a.Permissions, err = q.Volume.Permissions(q.Order.Out)
	default:
		return other(q)
	}
	return a, err
}

// entries lists a folder. A missing folder counts as empty.
func entries(folder string) (map[string]Entry, error) {
	found, err := os.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	all := map[string]Entry{}
	for _, e := range found {
		all[e.Name()] = Entry{finishedHash(filepath.Join(folder, e.Name()))}
	}
	return all, err
}

// finishedHash returns the parameter hash of the run in a folder, or "" unless the run has finished.
func finishedHash(out string) string {
	result, err := rundir.ReadResult(out)
	if err != nil || !result.Finished {
		return ""
	}
	return result.ParameterHash
}

// describe lists the files below a folder. It starts over if a file vanishes, since an active run deletes old checkpoints.
func describe(folder string) (files []File, err error) {
	const attempts = 3
	for range attempts {
		files, err = tree{root: folder, names: []string{"."}}.list()
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return files, err
}

// accept adds pieces to a hidden partial copy of the files, and returns the pieces that are still lacking. Once the copy is complete,
// it is renamed to folder.
func accept(folder string, files []File, pieces []Piece, from io.Reader) ([]Piece, error) {
	if _, err := os.Stat(folder); err == nil { // the name is a hash of the contents, so the folder is the same
		return nil, nil
	}
	parent := path.Dir(folder)
	prefix := "." + path.Base(folder) + "-"
	partial := path.Join(parent, prefix+keyOf(files))
	err := receive(partial, pieces, from)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, fs.ErrNotExist) { // the next round repairs these errors
		return nil, err
	}
	pieces, err = lacking(partial, files)
	if err != nil || len(pieces) > 0 {
		return pieces, err
	}
	if err := os.Rename(partial, folder); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	earlier, _ := fs.Glob(os.DirFS(parent), prefix+"*") // the pattern is valid
	for _, name := range earlier {
		_ = os.RemoveAll(path.Join(parent, name)) // a leftover copy only wastes space
	}
	return nil, disk.Sync(parent)
}
