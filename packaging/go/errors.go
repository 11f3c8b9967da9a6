package kbroker

import (
	"errors"
	"fmt"
)

// The kinds of failure. Test for them with [errors.Is].
var (
	// ErrControl means that an operation could not be carried out.
	// It also matches ErrInvalidArgument and ErrWaitTimeout.
	ErrControl = errors.New("kbroker: the operation failed")
	// ErrInvalidArgument means that an argument was refused. Nothing has changed.
	ErrInvalidArgument = errors.New("kbroker: invalid argument")
	// ErrWaitTimeout means that a condition was not met in time. The message says what is missing.
	ErrWaitTimeout = errors.New("kbroker: the wait timed out")
	// ErrBrokerFailed means that a broker did not start, or failed while it ran.
	ErrBrokerFailed = errors.New("kbroker: the broker failed")
	// ErrCheckFailed means that a broker with the option [Check] has seen mistakes of its clients.
	ErrCheckFailed = errors.New("kbroker: the check failed")
	// ErrHostFailed means that the program kbroker is missing, does not fit, or has ended.
	ErrHostFailed = errors.New("kbroker: the host failed")
)

// Error is a failure that kbroker reports.
type Error struct {
	// Kind is a name such as "InvalidArgument". A later kbroker may have more kinds.
	Kind    string `json:"kind"`
	Message string `json:"message"`
}

func (e *Error) Error() string { return "kbroker: " + e.Message }

// Is reports whether target is the sentinel error of e's kind.
func (e *Error) Is(target error) bool {
	switch e.Kind {
	case "ControlError":
		return target == ErrControl
	case "InvalidArgument":
		return target == ErrControl || target == ErrInvalidArgument
	case "WaitTimeout":
		return target == ErrControl || target == ErrWaitTimeout
	case "BrokerFailed":
		return target == ErrBrokerFailed
	case "CheckFailed":
		return target == ErrCheckFailed
	case "HostFailed":
		return target == ErrHostFailed
	}
	return false
}

func hostFailed(format string, values ...any) error {
	return &Error{Kind: "HostFailed", Message: fmt.Sprintf(format, values...)}
}

func invalidArgument(format string, values ...any) error {
	return &Error{Kind: "InvalidArgument", Message: fmt.Sprintf(format, values...)}
}
