package kbroker

// `go test` reuses a result until a file or a variable changes that the test binary has read. It
// does not see what the host reads, so this file reads the same again. Where that would not be
// noticed either, it keeps the result out of the cache.

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

const accessLogFlag = "test.testlogfile"

// inputs are the files and variables on which a broker depends.
type inputs struct {
	Files      []string `json:"files"`
	Variables  []string `json:"variables"`
	IsComplete bool     `json:"is_complete"`
}

// Taken before a test can change them.
var (
	accessLog        = accessLogOf(os.Args)
	packageFolder, _ = os.Getwd() // without it, no file is within the module
)

// showToCache makes the cached result of this run depend on the inputs.
func (in inputs) showToCache() error {
	if accessLog == "" {
		return nil
	}
	// The binary logs its accesses only during m.Run, which creates the log.
	if _, err := os.Stat(accessLog); err != nil || !in.IsComplete || slices.ContainsFunc(in.Files, isOutsideModule) {
		return preventCaching()
	}
	for _, name := range in.Variables {
		_ = os.Getenv(name)
	}
	for _, path := range in.Files {
		if file, err := os.Open(path); err == nil { // a failed attempt is logged too
			file.Close()
		}
	}
	return nil
}

// preventCaching spoils the log of accesses, without which `go test` caches no result.
//
// The log is internal to Go, but a test has no documented way to refuse the cache, and `go test`
// hides the output of a package that passes, so nobody would see a warning.
var preventCaching = sync.OnceValue(func() error {
	if accessLog == "" {
		return nil
	}
	if err := spoilAccessLog(); err != nil {
		return fmt.Errorf("kbroker: go test could reuse this result after a change. Run it with -count=1. (%w)", err)
	}
	return nil
})

// accessLogOf returns the file from which `go test` learns what the binary has read. There is none
// unless it intends to cache the result.
func accessLogOf(arguments []string) string {
	for _, argument := range arguments {
		if path, ok := strings.CutPrefix(argument, "-"+accessLogFlag+"="); ok {
			return path
		}
	}
	return ""
}

// isOutsideModule reports whether `go test` ignores changes to a file.
func isOutsideModule(path string) bool {
	for folder := packageFolder; folder != filepath.Dir(folder); folder = filepath.Dir(folder) {
		if _, err := os.Stat(filepath.Join(folder, "go.mod")); err == nil {
			return !strings.HasPrefix(path, folder+string(filepath.Separator))
		}
	}
	return true
}
