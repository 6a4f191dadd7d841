package coordinator

import "github.com/metrixml/metrix/coordinator/api"

// answerLog remembers the answers to the last maxRememberedIDs commands by id, so that a retried command is applied only once. It is part
// of the replicated state, so it survives a change of leader, a restart and a snapshot. A client retries a command for seconds,
// and a group takes far fewer than maxRememberedIDs commands in that time.
type answerLog struct {
	order   []answer // oldest first
	answers map[string]*api.Error
}

// answer is the outcome of one command; Err is nil if the command was carried out.
type answer struct {
	ID  string     `json:"id"`
	Err *api.Error `json:"err,omitempty"`
}

func (s *answerLog) answer(id string) (*api.Error, bool) {
	err, ok := s.answers[id]
	return err, ok
}

func (s *answerLog) remember(id string, err *api.Error) {
	if s.answers == nil {
		s.answers = make(map[string]*api.Error)
	}
	s.answers[id] = err
	s.order = append(s.order, answer{ID: id, Err: err})
	if len(s.order) > maxRememberedIDs {
		delete(s.answers, s.order[0].ID)
		s.order = s.order[1:]
	}
}
