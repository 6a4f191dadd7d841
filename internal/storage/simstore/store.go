// Package simstore is an object store in memory, for simulations in the virtual time of testing/synctest.
//
// It takes the place of Amazon's client, so all of package bucket runs, and no HTTP. Each simulated process has a Client:
//
//	store := simstore.New(simstore.Amazon(), seed)
//	client := store.Client("task 3")
//	folder, err := bucket.Open(client.Context(ctx), "sim://bucket/folder")
//
// The store is strongly consistent, and has one bucket of any name. A request takes effect at one moment between its start and its
// answer. A client repeats failed requests as Amazon's does.
package simstore

import (
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// Conditions says what a service does with If-Match and If-None-Match in a write.
type Conditions int

const (
	Enforced Conditions = iota // A write whose condition does not hold fails.
	Ignored                    // A write succeeds whether or not its condition holds.
	Rejected                   // A write with a condition fails with the status 501.
	Broken                     // If-Match fails with 412 even if it holds, and If-None-Match is ignored.
)

// Service has the rules of a store. An ETag is the version of an object, and a status is that of HTTP. A limit of zero means no limit.
type Service struct {
	Reads, Writes int           // requests a second; a deletion is a write
	NameInterval  time.Duration // the least time between two writes to one name
	Throttled     int           // the status of a request beyond a limit
	Conditions    Conditions    // what becomes of conditional writes
	BareETags     bool          // If-Match in a write holds only for an ETag without its quotes.
	Conflicts     bool          // A conditional multipart upload fails for good, with 409, if its object was written or deleted since it began.
	LastBegunWins bool          // Of several uploads to one name, the last to begin wins. If false, the last to complete wins.

	Latency   time.Duration // the average time of a request
	Bandwidth int64         // bytes per second, for each request
}

// Amazon is a bucket of S3 with versioning. Its rate limits are the initial ones, which S3 raises for a prefix under lasting load.
func Amazon() Service {
	return Service{
		Reads: 5500, Writes: 3500, Throttled: 503, Conflicts: true, LastBegunWins: true,
		Latency: 30 * time.Millisecond, Bandwidth: 80e6,
	}
}

// Google is a new bucket of Cloud Storage, through its S3 interface. That has ETag conditions only for reads.
func Google() Service {
	return Service{
		Reads: 5000, Writes: 1000, NameInterval: time.Second, Throttled: 429, Conditions: Ignored,
		Latency: 30 * time.Millisecond, Bandwidth: 80e6,
	}
}

// Ceph is a bucket of Ceph 16.2 without versioning.
func Ceph() Service {
	return Service{BareETags: true, Latency: 30 * time.Millisecond, Bandwidth: 80e6}
}

// VersionedCeph is a bucket of Ceph 16.2 with versioning.
func VersionedCeph() Service {
	service := Ceph()
	service.Conditions = Broken
	return service
}

// Store is a simulated bucket. Set its fields before the first request. A Client (client.go) sends the requests, and a Request
// describes one try.
type Store struct {
	Service
	// Delay, if not nil, is called as a request starts, and says how much later it reaches the store.
	Delay func(Request) time.Duration
	// Served, if not nil, is called after a request has reached the store. Delay and Served may be called concurrently, and may use
	// the store.
	Served func(r Request, status int)

	mu            sync.Mutex // guards all fields below
	random        *random.Rand
	faults        faults               // the faults that affect all clients; see Fail
	objects       map[string]*object   // by name
	names         []string             // the names of the objects, sorted
	uploads       map[string]*upload   // the unfinished multipart uploads, by their IDs
	writeCount    int                  // counts the writes that have begun, which gives them an order and uploads an ID
	lastWrittenAt map[string]time.Time // when each name was last written

	countedSecond                 int64 // the Unix second whose requests are being counted
	readsInSecond, writesInSecond int   // the requests in that second; Service.Reads and Service.Writes are their limits
}

// New returns an empty store. The seed decides latencies and the pauses before retries.
func New(service Service, seed uint64) *Store {
	return &Store{
		Service: service, random: random.Of(seed, 0),
		objects: map[string]*object{}, uploads: map[string]*upload{}, lastWrittenAt: map[string]time.Time{},
	}
}

// Fault is what goes wrong with requests for a while.
type Fault int

const (
	Unavailable Fault = iota // Requests are answered with 503.
	Silent                   // Requests are lost, and time out.
	Unanswered               // Requests take effect, and time out.
	Slow                     // Requests take up to 3 s longer.
	Frozen                   // Requests wait for the end of the fault, as the requests of a stopped process do.
	faultKinds               // This is the number of kinds, and no fault itself.
)

// faults has the time at which each kind of fault ends.
type faults [faultKinds]time.Time

// extend makes a fault last for at least d from now.
func (f *faults) extend(kind Fault, d time.Duration) {
	if d > time.Until(f[kind]) {
		f[kind] = time.Now().Add(d)
	}
}

// Fail gives all clients a fault from now on, for the duration d.
func (s *Store) Fail(kind Fault, d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults.extend(kind, d)
}

// Snapshot returns all objects at one moment, by their names. The bytes must not be changed.
func (s *Store) Snapshot() map[string][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make(map[string][]byte, len(s.objects))
	for name, o := range s.objects {
		all[name] = o.data
	}
	return all
}

// Export writes all objects to a folder.
func (s *Store) Export(dir string) error {
	for name, data := range s.Snapshot() {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
			return err
		}
		if err := os.WriteFile(path, data, 0o666); err != nil {
			return err
		}
	}
	return nil
}

// upTo returns a random duration from 0 to most.
func (s *Store) upTo(most time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Duration(s.random.Float64() * float64(most))
}

// admits counts a request, and reports whether it is within the rate limits. The caller holds s.mu.
func (s *Store) admits(r Request) bool {
	now := time.Now()
	if now.Unix() != s.countedSecond {
		s.countedSecond = now.Unix()
		s.readsInSecond = 0
		s.writesInSecond = 0
	}
	if r.Verb == Get || r.Verb == Head || r.Verb == List {
		s.readsInSecond++
		return s.Reads == 0 || s.readsInSecond <= s.Reads
	}
	s.writesInSecond++
	if s.Writes > 0 && s.writesInSecond > s.Writes {
		return false
	}
	// NameInterval limits only the requests that write or delete an object, and so not the parts of a multipart upload.
	return !r.Changes() || now.Sub(s.lastWrittenAt[r.Name]) >= s.NameInterval
}
