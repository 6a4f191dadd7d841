package parts

import (
	"slices"
	"time"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// Task is one of the processes that run a job. The zero Task works alone.
type Task struct {
	Rank  int // Rank is unique to the task, from 0. It may exceed Count, as in a Slurm array with gaps.
	Count int // Count is the number of tasks, or Unknown.
}

// Unknown is the Count of tasks that are told only their rank, as the pods of an Indexed Job are. They count the ranks in the marks.
const Unknown = -1

// Alone reports whether the launcher has started no other task.
func (t Task) Alone() bool { return t.Count == 0 || t.Count == 1 }

const (
	defaultPatience = 5 * time.Second
	deadPatiences   = 4 // A task counts as dead if its mark has not changed for this many times the patience.

	firstPause   = 20 * time.Millisecond // the first pause between two listings of a waiting task
	longestPause = time.Second

	// A live task may hang in a read. Its part gets one more writer after hungFactor times the duration of the longest part, but not
	// before hungTime.
	hungFactor = 10
	hungTime   = 10 * time.Minute
)

// action is what a task does next about a step.
type action int

const (
	wait     action = iota // pause, and list the folder again
	take                   // mark the step, and do it
	bid                    // mark the step, and see who else marks it
	proceed                // do the step, which is marked already or needs no mark
	withdraw               // empty the mark, and leave the step
)

// turn chooses the steps of one task. It reads no clock and no file: its methods take the time as an argument, and steps.go carries
// out their actions. A mark is the file by which a task shows that it works on a step. The task rewrites it with every beat (marks.go).
//
// Task r of n takes the parts r, r+n, r+2n and so on. Then it gives the others a moment, and bids for any step that no live task has
// marked. It proceeds once a listing shows only its own mark. Of several bidders, all but the lowest rank withdraw.
//
// With P parts, the steps 0 to P-1 are the parts and the step P is the finish. The methods take a state, which is what the latest listing
// says: s.finished has an entry for each part, and s.missing counts the unfinished ones. A step is due if it is not done and can begin, so
// the finish is due exactly when no part is missing. Each listing is given to observe before next is called.
type turn struct {
	Task
	patience    time.Duration // how long the task waits for others to start, to do their share, or to withdraw
	longestPart time.Duration // the longest time that a part has taken this task; steps.go updates it
	idlePauses  int           // pauses since the task has last worked
	start       time.Time     // when the task began the job

	ownPartsDoneAt time.Time // when the task first found nothing of its own to do
	bidAt          time.Time // when the current bid began; zero unless the task is bidding
	bidStep        int       // the step of the current bid

	sightings   map[string]sighting // the other tasks' marks, by file name
	live        map[int][]sighting  // the marks of the other live tasks, by step
	highestRank int                 // the highest rank that was seen in a mark
}

// sighting is what a task has seen of another task's mark. The times come from the observer's own clock.
type sighting struct {
	mark                        // the file as it was last listed, with its step and its task's rank
	appeared, changed time.Time // when the mark was first seen, and when it was first seen with its present content
}

func newTurn(t Task, patience time.Duration, now time.Time) *turn {
	return &turn{Task: t, patience: patience, start: now, highestRank: t.Rank}
}

// observe notes who is alive, by a listing that was made between two times. A change is dated at the listing's end and judged at its
// start, so that a slow listing does not make a task seem dead.
func (t *turn) observe(s *state, start, end time.Time) {
	before := t.sightings
	t.sightings = map[string]sighting{}
	t.live = map[int][]sighting{}
	for _, m := range s.marks {
		t.highestRank = max(t.highestRank, m.rank)
		// Only a mark of the size of one beat says that its task is working. An empty one is withdrawn, and a longer one has an error.
		if m.rank == t.Rank || m.Size != beatBytes || !s.due(m.step) {
			continue
		}
		seen, known := before[m.Name]
		if !known {
			seen.appeared = end
		}
		if seen.mark != m { // The mark has another version, which each beat gives it.
			seen.mark = m
			seen.changed = end
		}
		t.sightings[m.Name] = seen
		if start.Sub(seen.changed) < deadPatiences*t.patience {
			t.live[m.step] = append(t.live[m.step], seen)
		}
	}
}

// rivals returns the ranks of the other tasks that hold a step. A task that seems to hang in a part does not count, unless a
// second task already works on that part.
func (t *turn) rivals(s *state, step int, now time.Time) (ranks []int) {
	live := t.live[step]
	canTellHang := s.missing > 0 && t.longestPart > 0 // The step is a part, and this task knows how long one takes.
	for _, seen := range live {
		hung := canTellHang && now.Sub(seen.appeared) > max(hungTime, hungFactor*t.longestPart)
		if !hung || len(live) > 1 {
			ranks = append(ranks, seen.rank)
		}
	}
	return ranks
}

// next returns the task's next action, and the step that it applies to. With wait, the step means nothing.
func (t *turn) next(s *state, now time.Time) (action, int) {
	finish := len(s.finished)
	partsRemain := s.missing > 0
	if t.Alone() { // The task takes the first missing part, and then the finish.
		if partsRemain {
			return proceed, slices.Index(s.finished, false)
		}
		return proceed, finish
	}
	if isBidding := !t.bidAt.IsZero(); isBidding { // A pending bid is settled before anything new is begun.
		return t.settleBid(s, now), t.bidStep
	}
	count, countKnown := t.taskCount(now)
	// The task takes the first part of its own share that is due and has no rival. free collects the other steps of that kind.
	var free []int
	for step := range finish + 1 {
		if !s.due(step) || len(t.rivals(s, step, now)) > 0 {
			continue
		}
		if isOwnPart := partsRemain && step%count == t.Rank%count; isOwnPart {
			t.idlePauses = 0
			return take, step
		}
		free = append(free, step)
	}
	if countKnown && t.ownPartsDoneAt.IsZero() {
		t.ownPartsDoneAt = now
	}
	// It is too early to bid for another task's part until the number of tasks is known, and the patience has passed since this
	// task ran out of its own parts. The finish needs no such wait.
	tooEarly := partsRemain && (!countKnown || now.Sub(t.ownPartsDoneAt) < t.patience)
	if tooEarly || len(free) == 0 {
		return wait, 0
	}
	t.idlePauses = 0
	t.bidAt = now
	// The step is counted from the end, where its owner would reach it late, and by rank, so that other tasks choose other steps.
	fromEnd := t.Rank % len(free)
	t.bidStep = free[len(free)-1-fromEnd]
	return bid, t.bidStep
}

// settleBid decides a bid. The task withdraws at once before a lower rank, and gives higher ranks the patience to withdraw. One
// that stays has begun the step before it could see this bid, so the task withdraws then too. Without rivals, it proceeds.
func (t *turn) settleBid(s *state, now time.Time) action {
	rivals := t.rivals(s, t.bidStep, now)
	outranksRivals := len(rivals) > 0 && slices.Min(rivals) > t.Rank
	if outranksRivals && now.Sub(t.bidAt) < t.patience {
		return wait
	}
	t.bidAt = time.Time{}
	switch {
	case !s.due(t.bidStep): // Another task has done the step meanwhile.
		return wait
	case len(rivals) > 0:
		return withdraw
	}
	return proceed
}

// taskCount returns the number of tasks. While that is unknown and other tasks may still be starting, it returns MaxParts and false,
// so that each task's share has at most one part.
func (t *turn) taskCount(now time.Time) (count int, countKnown bool) {
	switch {
	case t.Count != Unknown:
		return t.Count, true
	case now.Sub(t.start) < t.patience:
		return MaxParts, false
	}
	return t.highestRank + 1, true
}

// pause counts an idle pause, and returns the time until the next listing. That grows with the rank, so that a thousand idle tasks
// stay within a store's limits.
func (t *turn) pause() time.Duration {
	const eagerRanks, mostFactor, mostDoublings = 16, 8, 10
	t.idlePauses++
	// The first eagerRanks tasks, and any task that is bidding, double their pause each time, up to longestPause.
	pause := min(firstPause<<min(t.idlePauses, mostDoublings), longestPause)
	// The others take longestPause once up to rank 31, twice up to rank 63, and so on, but at most mostFactor times.
	if t.Rank >= eagerRanks && t.bidAt.IsZero() {
		pause = longestPause * time.Duration(min(1+t.Rank/(2*eagerRanks), mostFactor))
	}
	return jittered(pause, uint64(t.Rank), uint64(t.idlePauses))
}

// jittered returns between half of a pause and all of it, so that tasks fall out of step. The seeds alone decide the result: the
// seed and the purpose of random.Of are 0, since no run depends on it.
func jittered(pause time.Duration, seeds ...uint64) time.Duration {
	return time.Duration(float64(pause) * random.Of(0, 0, seeds...).Range(0.5, 1))
}
