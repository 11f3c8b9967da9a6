package kbroker

import (
	"errors"
	"flag"
	"io/fs"
	"os"
	"slices"
	"syscall"
)

const (
	endingSignal   = syscall.SIGKILL // the only one that Windows has
	spoiledLogSize = 64 << 20        // far more than a test binary writes
)

// On Windows, a process keeps the id of a parent that has ended, so this watches its handle.
var parent, parentError = syscall.OpenProcess(syscall.SYNCHRONIZE, false, uint32(os.Getppid()))

func hasParentEnded() bool {
	if parentError != nil {
		return false // it may only belong to another user
	}
	state, err := syscall.WaitForSingleObject(parent, 0)
	return err == nil && state == syscall.WAIT_OBJECT_0
}

// spoilAccessLog pads the log with zeros, or keeps m.Run from creating it. Windows cannot delete
// the log while it is open, and only some users may create links.
func spoilAccessLog() error {
	file, err := os.OpenFile(accessLog, os.O_WRONLY, 0)
	if err == nil {
		return errors.Join(file.Truncate(spoiledLogSize), file.Close())
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if flag.Parsed() {
		return flag.Set(accessLogFlag, "")
	}
	os.Args = slices.DeleteFunc(os.Args, func(each string) bool { return accessLogOf([]string{each}) != "" })
	return nil
}
