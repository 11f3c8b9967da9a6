//go:build !windows

package kbroker

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

const endingSignal = syscall.SIGTERM

var parent = os.Getppid()

func hasParentEnded() bool {
	return os.Getppid() != parent
}

// spoilAccessLog puts a link in the place of the log, because m.Run may not have created it yet.
func spoilAccessLog() error {
	info, err := os.Lstat(accessLog)
	if err == nil {
		if !info.Mode().IsRegular() {
			return nil // it is not from `go test`, or a parent process has replaced it
		}
		err = os.Remove(accessLog)
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = os.Symlink(os.DevNull, accessLog)
	}
	return err
}
