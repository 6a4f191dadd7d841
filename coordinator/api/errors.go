package api

import (
	"fmt"
)

// Code says what kind of refusal an Error is.
type Code string

// These are the kinds of refusal. CodeNotLeader never reaches a caller of Client, which retries with the leader.
const (
	CodeInvalid    Code = "invalid"
	CodeUnknownRun Code = "unknown_run"
	CodeConflict   Code = "conflict"
	CodeRunOver    Code = "run_over"
	CodeNotMember  Code = "not_member"
	CodeUnfit      Code = "unfit"
	CodeNotLeader  Code = "not_leader"
	CodeMembers    Code = "members"
)

// Error is a refusal by the coordinator: trying again would give the same. Compare it with
// errors.Is to one of the sentinels.
type Error struct {
	Code    Code   `json:"code"`
	Message string `json:"message"`

	// With CodeUnfit, Part is the JSON name of the field of Basis that differs. Got is the worker's value, and Want the run's.
	// Coordinators up to release 0.3.0 leave them out.
	Part string `json:"part,omitempty"`
	Got  string `json:"got,omitempty"`
	Want string `json:"want,omitempty"`
}

// The sentinels a caller may branch on.
var (
	ErrInvalid    = &Error{Code: CodeInvalid, Message: "the request is invalid"}
	ErrUnknownRun = &Error{Code: CodeUnknownRun, Message: "the run is unknown"}
	ErrConflict   = &Error{Code: CodeConflict, Message: "the request conflicts with what the run already is"}
	ErrRunOver    = &Error{Code: CodeRunOver, Message: "the run is over"}
	ErrNotMember  = &Error{Code: CodeNotMember, Message: "the worker is not a member of the run"}
	errMembers    = &Error{Code: CodeMembers, Message: "the run still has members"}
	ErrUnfit      = &Error{Code: CodeUnfit, Message: "the worker would compute other bits than the run's"}
)

// Errorf returns an Error with a formatted message.
func Errorf(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Is reports whether target is an Error of the same kind.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code
}
