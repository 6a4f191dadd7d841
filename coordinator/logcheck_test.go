package coordinator

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/machine/diskwatch"
	"github.com/metrixml/metrix/internal/numeric/random"
)

func storeIn(t testing.TB, dir string) *store {
	s, err := openStore(dir, false, diskwatch.New(t.Context()), hclog.NewNullLogger())
	require.NoError(t, err)
	return s
}

// fixedLog returns the log of a single node n0 that knows the run demo. It holds no time, so no clock or time zone changes a byte.
func fixedLog(t testing.TB) []byte {
	dir := t.TempDir()
	s := storeIn(t, dir)
	group := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "n0", Address: "n0"}}})
	create := encode(t, Command{ID: "1", Version: 1, Op: api.OpCreate, Run: "demo", Spec: new(demo())})
	require.NoError(t, s.stable.SetUint64([]byte(currentTerm), 2))
	require.NoError(t, s.logs.StoreLogs([]*raft.Log{
		{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: group},
		{Index: 2, Term: 2, Type: raft.LogNoop},
		{Index: 3, Term: 2, Type: raft.LogCommand, Data: create},
	}))
	for index := uint64(4); index < 8; index++ { // These need a second leaf, and so a branch.
		require.NoError(t, s.logs.StoreLog(&raft.Log{Index: index, Term: 2, Type: raft.LogNoop, Data: make([]byte, os.Getpagesize()/3)}))
	}
	require.NoError(t, s.Close())
	log, err := os.ReadFile(filepath.Join(dir, logFile))
	require.NoError(t, err)
	return log
}

// Whichever byte of this log is wrong, a coordinator starts and commits. It has the run unchanged, or does not know it.
func TestFlippedBytes(t *testing.T) {
	whole := fixedLog(t)
	var used []int
	for i := range whole {
		nearby := whole[max(0, i-7) : i+1] // includes the high bytes of numbers
		if slices.Max(nearby) > 0 {
			used = append(used, i)
		}
	}
	const flips = 40
	r := random.Of(1, random.Test)
	simulate(t, 0, func(t *testing.T, c *cluster) {
		c.name("n0")
		client := c.client()
		for _, i := range r.Perm(len(used))[:flips] {
			damaged := bytes.Clone(whole)
			damaged[used[i]] ^= byte(1 + r.IntN(255))
			c.dirs["n0"] = t.TempDir()
			require.NoError(t, os.WriteFile(filepath.Join(c.dirs["n0"], logFile), damaged, 0o600))
			c.start("n0")
			require.NoError(t, client.Create(c.ctx(), demo()), "byte %d", used[i])
			spec, err := client.Describe(c.ctx(), "demo")
			require.NoError(t, err)
			require.Equal(t, demo(), spec, "byte %d", used[i])
			c.crash("n0")
		}
		require.Contains(t, c.logged(), "damaged")
	})
}

// A log that is opened can be written, and has its command unchanged unless it was set aside.
func FuzzLog(f *testing.F) {
	whole := fixedLog(f)
	inlineLeaf := binary.NativeEndian.AppendUint16(append([]byte("conf"), make([]byte, headerSize+8)...), leafPage)
	for at := range whole {
		if bytes.HasSuffix(whole[:at], inlineLeaf) { // As a branch, it makes bbolt's cursor descend for ever.
			f.Add(uint(at-2), []byte{branchPage})
		}
		if bytes.HasPrefix(whole[at:], []byte(demo().Hash)) {
			f.Add(uint(at), []byte("x"))
		}
	}
	f.Fuzz(func(t *testing.T, at uint, wrong []byte) {
		damaged := bytes.Clone(whole)
		copy(damaged[at%uint(len(whole)):], wrong)
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, logFile), damaged, 0o600))
		s := storeIn(t, dir)
		defer s.Close()
		var entry raft.Log
		if s.logs.GetLog(3, &entry) == nil && len(wrong) == 1 { // More bytes can remove the checksum too.
			require.True(t, bytes.Contains(whole, entry.Data))
		}
		require.NoError(t, s.stable.SetUint64([]byte(lastVoteTerm), 3))
		require.NoError(t, s.logs.StoreLog(&raft.Log{Index: 8}))
		require.NoError(t, s.logs.DeleteRange(1, 7))
	})
}

// Raft creates a group with two writes, of which the term is the first.
func TestAKillWhileTheGroupIsCreated(t *testing.T) {
	for _, ids := range [][]string{{"n0"}, {"n0", "n1", "n2"}} {
		simulate(t, 0, func(t *testing.T, c *cluster) {
			c.name(ids...)
			s := storeIn(t, c.dirs["n0"])
			require.NoError(t, s.stable.SetUint64([]byte(currentTerm), 1))
			require.NoError(t, s.Close())
			c.startAll()
			c.grown(len(ids))
		})
	}
}

func TestADamagedSnapshotBesideAWholeLog(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		require.NoError(t, c.client().Create(c.ctx(), demo()))
		require.NoError(t, c.nodes["n0"].consensus.raft.Snapshot().Error())
		c.crash("n0")
		states, err := filepath.Glob(filepath.Join(c.dirs["n0"], snapshotsFolder, "*", "state.bin"))
		require.NoError(t, err)
		require.NoError(t, os.Truncate(states[0], 10))
		c.start("n0")
		c.agree(func(s *State) bool { return s.find("demo") != nil })
	})
}

// A node that has fallen behind receives a snapshot, and keeps its older entries. The gap between them is no damage.
func TestALogWithAGapBeforeItsSnapshot(t *testing.T) {
	simulate(t, 3, func(t *testing.T, c *cluster) {
		c.crash("n2")
		client := c.client()
		require.NoError(t, client.Create(c.ctx(), demo()))
		leader := c.nodes[c.leader()].consensus.raft
		config := leader.ReloadableConfig()
		config.TrailingLogs = 0
		require.NoError(t, leader.ReloadConfig(config))
		require.NoError(t, leader.Snapshot().Error())
		c.start("n2")
		c.join("a")
		c.agree(members("demo", 1))
		c.crash("n2")
		c.start("n2")
		c.requireNoLoss()
	})
}

// All releases up to 8277fd2b wrote their logs with bbolt 1.3.5, and without checksums.
func TestReleasedLogsAreWhole(t *testing.T) {
	for _, release := range []string{"4c8ddad", "23867ca"} {
		simulate(t, 0, func(t *testing.T, c *cluster) {
			c.name("local")
			require.NoError(t, os.CopyFS(c.dirs["local"], os.DirFS("../internal/command/testdata/"+release+"/run/coordinator")))
			c.start("local")
			c.grown(1)
			require.NotEmpty(t, c.nodes["local"].Status().Runs)
			c.requireNoLoss()
		})
	}
}

// A bucket without a root page has its only page in its value, behind the bucket's header.
func TestABucketWithinAValueMustBeAWholeLeaf(t *testing.T) {
	check := func(valueSize int, kind uint16) error {
		const keySize = 1
		element := make([]byte, elementSize+keySize+2*headerSize)
		for i, field := range []int{bucketFlag, elementSize, keySize, valueSize} {
			binary.NativeEndian.PutUint32(element[4*i:], uint32(field))
		}
		binary.NativeEndian.PutUint16(element[elementSize+keySize+headerSize+8:], kind)
		return pages{}.checkLeafElement(element, 0)
	}
	require.NoError(t, check(2*headerSize, leafPage))
	require.ErrorIs(t, check(headerSize, leafPage), errPage)
	require.ErrorIs(t, check(2*headerSize, branchPage), errPage)
}

func TestALogWithAGapAfterItsSnapshotIsDamaged(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, logFile)
	require.NoError(t, os.WriteFile(path, fixedLog(t), 0o600))
	s := storeIn(t, dir)
	require.NoError(t, s.logs.DeleteRange(5, 5))
	require.NoError(t, s.Close())
	require.NoError(t, inspect(path, 5))
	require.ErrorIs(t, inspect(path, 4), errDamaged)
}

func TestALogThatIsCutOffAnywhereIsDamaged(t *testing.T) {
	whole := fixedLog(t)
	path := filepath.Join(t.TempDir(), logFile)
	used := len(bytes.TrimRight(whole, "\x00"))
	for size := 1; size < used; size += os.Getpagesize() / 2 {
		require.NoError(t, os.WriteFile(path, whole[:size], 0o600))
		require.ErrorIs(t, inspect(path, 0), errDamaged, "%d bytes", size)
	}
}

func TestAPageEndsWithItsFurtherPages(t *testing.T) {
	const size, id, further = 64, 2, 1
	p := pages{file: make([]byte, 8*size), pageBytes: size, visited: map[uint64]bool{}}
	binary.NativeEndian.PutUint64(p.file[id*size:], id)
	binary.NativeEndian.PutUint32(p.file[id*size+12:], further)
	page, err := p.visit(id)
	require.NoError(t, err)
	require.Len(t, page, 2*size)
}
