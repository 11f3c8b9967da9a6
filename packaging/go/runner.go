package kbroker

import (
	"os"
	"slices"
	"sync"
	"time"
)

const runnerCheck = 250 * time.Millisecond

// endWithRunner ends the test binary, and so its brokers, if the `go test` that started it has gone.
// Killing that command does not reach the binary. One that was started in another way may outlive
// its parent on purpose.
var endWithRunner = sync.OnceFunc(func() {
	if slices.Contains(os.Args, "-test.paniconexit0") { // `go test` always passes it
		time.AfterFunc(runnerCheck, checkRunner)
	}
})

func checkRunner() {
	if !hasParentEnded() {
		time.AfterFunc(runnerCheck, checkRunner)
	} else if self, err := os.FindProcess(os.Getpid()); err == nil {
		self.Signal(endingSignal) // nobody is left to hear of an error
	}
}
