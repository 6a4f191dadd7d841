package rendezvous

import "time"

// A leader shows that it is alive by renewing its claim, which is its lease in the output folder. To stand is to try to win the next term.

const (
	// Silence is how long a leader must be both unreachable and without a renewal of its claim before it counts as lost. Either sign
	// alone may be a fault of the network or of the file system.
	Silence = 4 * time.Second
	// Startup is how long the winner of a term may take to publish its address.
	Startup = 15 * time.Second
	// Precedence is how long other tasks leave the first term to task 0, whose output users look at.
	Precedence = 3 * time.Second
	// longestGap caps the time that is counted between two observations. A longer gap means that the task or its file system stalled.
	longestGap = time.Second
)

// Observation is what a task knows of its job at one time.
type Observation struct {
	At         time.Duration // time since the task began
	State      State         // what the folder says: the highest term (0 before the first election), and its Leader once that is published
	Unreadable bool          // the folder could not be read, so State is meaningless
	Connected  bool          // the task is connected to a leader
	Leads      int           // the term in which this task leads, or 0

	// The following fields describe the claim of State.Leader. They are unset while the task is connected.
	Renewed time.Time // last renewal, by the leader's clock; only compared for equality
	Gone    bool      // the claim was released, or its process is dead
}

// Action is what a task does about the leadership.
type Action int

// The actions.
const (
	Wait   Action = iota
	Stand         // stand for the term after the observed one, with Folder.Elect
	Resign        // a later term has begun
)

// Voter is what a task remembers between two observations.
type Voter struct {
	NotBefore time.Duration // the task does not stand before this time

	term        int  // the highest term seen
	sawLeader   bool // the leader of that term has been seen
	lastRenewal time.Time
	at          time.Duration // time of the last observation
	silence     time.Duration // time since the leader's last sign of life
}

// Next is one step of the election, as a pure function: it returns the voter's new state and the action to take. A connected task
// never stands. A folder that cannot be read, or that shows less than it did before, is no evidence against the leader, which could
// not have renewed its claim there.
func (v Voter) Next(o Observation) (Voter, Action) {
	v.silence += min(o.At-v.at, longestGap)
	v.at = o.At
	s := o.State
	hasLeader := s.Leader != nil
	leaderHasVanished := s.Term == v.term && v.sawLeader && !hasLeader
	isOutdated := s.Term < v.term || leaderHasVanished
	if o.Unreadable || isOutdated {
		v.silence = 0
		return v, Wait
	}
	// A connection, a new term, a newly published leader and a renewed claim are all signs of life, which end the silence.
	if o.Connected || s.Term > v.term || hasLeader != v.sawLeader || !o.Renewed.Equal(v.lastRenewal) {
		v.term = s.Term
		v.sawLeader = hasLeader
		v.lastRenewal = o.Renewed
		v.silence = 0
	}
	nobodyHasStood := s.Term == 0
	winnerIsLate := v.silence >= Startup // It has not published itself in time.
	leaderIsLost := v.sawLeader && (o.Gone || v.silence >= Silence)
	switch {
	// Another task has won a later term than the one that this task leads.
	case o.Leads > 0 && s.Term > o.Leads:
		return v, Resign
	// The task leads, has a leader, or leaves the first turn to task 0.
	case o.Leads > 0 || o.Connected || o.At < v.NotBefore:
		return v, Wait
	case nobodyHasStood, winnerIsLate, leaderIsLost:
		return v, Stand
	}
	return v, Wait
}
