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

// This file is the side of a Temporary pod. The client, metrix job on the user's machine, starts metrix job --in-pod there, writes one
// Question to its standard input, and reads the Answer from its standard output.

// Question is a request to metrix job --in-pod, sent as one line of JSON. By default it asks for the plan of Order, that is, its runs
// with their completed recipes. Setting a field changes what it asks for. If several are set, the first of Get, Put, Describe, Empty,
// List and Volume prevails. A File has a name, a size and a hash, and a Piece is a range of a file's bytes.
// For example, {"List": "/runs"} gets an Answer such as {"Protocol": 1, "Entries": {"shoes": {"Hash": ""}}}.
type Question struct {
	Order  Order     // what metrix job is asked to train; Order.Out is the output folder
	Ended  []Planned // asks for the summary of these runs
	Volume *Volume   // asks for the permissions of Order.Out on this volume
	Names  bool      // asks only for the folders of the order's runs
	Begun  []string  // asks for the recipes of the runs in these folders below Order.Out

	List     string  // asks for the entries of this folder
	Describe string  // asks for the files below this folder
	Get      string  // asks for the bytes of Pieces of this folder, in place of an Answer
	Put      string  // asks to store Files as this folder; the bytes of Pieces follow the question
	Files    []File  // with Put, all files of the complete folder
	Pieces   []Piece // with Get or Put, the pieces that are sent this time

	// Empty asks to clear the command's own claim, which is mounted at the path List. That deletes the copies of datasets and models,
	// and the runs in Fetched, which the client has copied to its machine.
	Empty   bool
	Fetched []string
}

// Answer is the pod's reply to a Question.
type Answer struct {
	Protocol    int              // the pod's copyProtocol
	Runs        []Planned        // the plan of Order
	Folders     []string         // answers Names
	Begun       Recipes          // answers Begun
	Permissions Permissions      // answers Volume
	Entries     map[string]Entry // answers List, by name
	Files       []File           // answers Describe
	Lacking     []Piece          // the pieces that the folder Put still lacks
	Emptied     bool             // answers Empty
	Text, Error string           // Text is for the user: the plan's notes, or the summary. Error is empty after a success.
}

// copyProtocol is the version of the protocol for copying files. A container image with another version is refused.
const copyProtocol = 1

// Entry is a file or folder on a volume.
type Entry struct {
	Hash string // the hash of the trained weights, if the entry holds a finished run
}

// Serve answers one question inside the pod. It answers questions about files itself. Those about the plan, Ended, Names and Begun
// go to answerAboutRuns.
//
// It returns only when the client closes its input. Kubernetes drops what is still on its way to the client once the process has ended,
// which on a slow link is the end of every long reply (kubernetes/kubernetes#60140).
func Serve(input io.Reader, out io.Writer, answerAboutRuns func(Question) (Answer, error)) error {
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
		err = send(out, q.Get, q.Pieces) // The reply is raw bytes, which a heartbeat would corrupt.
	} else {
		stopHeartbeat := heartbeat(out)
		a, answerErr := q.answer(in, answerAboutRuns)
		stopHeartbeat()
		a.Protocol = copyProtocol
		if answerErr != nil {
			a.Error = event.OfError(answerErr).Tagged() // This is the message, followed by its error code if it has one.
		}
		err = json.NewEncoder(out).Encode(a)
	}
	if err == nil {
		_, err = io.Copy(io.Discard, in) // This waits until the client has closed the input.
	}
	return err
}

// heartbeatInterval is far below silenceTimeout, after which the client gives up. So a few delayed beats do no harm.
const heartbeatInterval = silenceTimeout / 12

// heartbeat writes white space until stop is called, so that the client can distinguish long work from a dead connection.
// JSON allows white space before the answer. Nothing more is written once stop has returned.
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

// answer answers any question but Get. Empty is looked at before List, since it takes its folder from that field. With Put,
// pieceBytes has the bytes of q.Pieces.
func (q Question) answer(pieceBytes io.Reader, answerAboutRuns func(Question) (Answer, error)) (a Answer, err error) {
	switch {
	case q.Put != "":
		a.Lacking, err = accept(q.Put, q.Files, q.Pieces, pieceBytes)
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
		return answerAboutRuns(q)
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
// it is renamed to folder. The client repeats its question, with the lacking pieces, until there are none. Its first
// question needs no pieces.
func accept(folder string, files []File, pieces []Piece, from io.Reader) ([]Piece, error) {
	if _, err := os.Stat(folder); err == nil { // the name is a hash of the contents, so the folder is the same
		return nil, nil
	}
	parent := path.Dir(folder)
	prefix := "." + path.Base(folder) + "-"
	// keyOf hashes the list, so only a copy of the same files is continued.
	partial := path.Join(parent, prefix+keyOf(files))
	err := receive(partial, pieces, from)
	// The stream may have ended early (EOF), or a file may not exist yet. Either way, lacking reports the pieces again.
	nextRoundRepairs := errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist)
	if err != nil && !nextRoundRepairs {
		return nil, err
	}
	// lacking also prepares the next round: it creates missing files, empties wrong ones, and deletes unlisted ones.
	stillLacking, err := lacking(partial, files)
	if err != nil || len(stillLacking) > 0 {
		return stillLacking, err
	}
	// The folder exists if another process has just completed the same copy.
	if err := os.Rename(partial, folder); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	leftovers, _ := fs.Glob(os.DirFS(parent), prefix+"*") // the pattern is valid
	for _, name := range leftovers {
		_ = os.RemoveAll(path.Join(parent, name)) // a leftover copy only wastes space
	}
	return nil, disk.Sync(parent)
}
