package kbroker_test

// These tests run against shell scripts that play the host.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kbroker.test/kbroker"
)

func TestAProgramThatDoesNotFitFailsTheStart(t *testing.T) {
	for commands, parts := range map[string][]string{
		`echo '{"protocol": 1, "version": "0.4.99"}'; read line`: {"has version 0.4.99", "pip install"},
		`echo '{"protocol": 2, "version": "9.0.0"}'; read line`:  {"host of protocol 1"},
		"echo no such command >&2; exit 2":                       {"no such command", "pip install"},
		greet + "; read line; echo last words >&2; exit 3":       {"has ended", "exit status 3", "last words"},
		greet + "; read line; echo nonsense; read line":          {"no response: nonsense"},
		greet + "\n" + responses(`"result": {"broker": "one"}`):  {"sent a result that is no"},
	} {
		_, err := kbroker.New(ctx, kbroker.Program(script(t, commands)))
		fails(t, err, kbroker.ErrHostFailed, parts...)
	}
}

func TestAMissingProgramFailsTheTestAndSaysWhatToRun(t *testing.T) {
	r := record(t, func(r *recorder) { kbroker.Start(r, kbroker.Program(filepath.Join(t.TempDir(), "none"))) })
	equal(t, r.failed, true)
	contains(t, r.output.String(), "none was not found", "pip install", "packaging/build DIR program")
}

func TestALaterProgramFitsWithItsNewKindsOfError(t *testing.T) {
	later := `echo '{"protocol": 1, "version": "0.100.0.dev1"}'`
	_, err := kbroker.New(ctx, kbroker.Program(script(t, later, responses(`"error": {"kind": "New", "message": "m"}`))))
	var found *kbroker.Error
	equal(t, errors.As(err, &found), true)
	equal(t, *found, kbroker.Error{Kind: "New", Message: "m"})
	equal(t, errors.Is(err, kbroker.ErrControl), false)
}

func TestTheProgramIsTheOptionElseTheVariableElseOnThePath(t *testing.T) {
	named := func(name string) string {
		return script(t, greet, responses(strings.Replace(started, "fake:1", name, 1)))
	}
	t.Setenv("PATH", filepath.Dir(named("path")))
	t.Setenv("KBROKER_PROGRAM", "")
	equal(t, must(kbroker.New(ctx)).Bootstrap(), "path")
	t.Setenv("KBROKER_PROGRAM", named("variable"))
	equal(t, must(kbroker.New(ctx)).Bootstrap(), "variable")
	equal(t, must(kbroker.New(ctx, kbroker.Program(named("option")))).Bootstrap(), "option")
}

func TestBrokersShareAHostAndOneThatHasEndedIsReplaced(t *testing.T) {
	program := kbroker.Program(script(t, greet, responses(started, started), "read line"))
	first := must(kbroker.New(ctx, program))
	must(kbroker.New(ctx, program))
	fails(t, first.Reset(ctx), kbroker.ErrHostFailed, "has ended")
	fails(t, first.Close(), kbroker.ErrHostFailed, "has ended")
	equal(t, must(kbroker.New(ctx, program)).Bootstrap(), "fake:1")
}

func TestAHostThatHasEndedWhileIdleIsReplacedByTheNextStart(t *testing.T) {
	program := kbroker.Program(script(t, greet, responses(started)))
	for range 3 {
		equal(t, must(kbroker.New(ctx, program)).Bootstrap(), "fake:1")
	}
}

func TestAStartIsNotRepeatedIfANewHostEndsOrAnOldOneRefusesIt(t *testing.T) {
	ending := script(t, greet, `read -r line; echo asked >> "$0.log"`)
	fails(t, errorOf(kbroker.New(ctx, kbroker.Program(ending))), kbroker.ErrHostFailed)
	equal(t, string(must(os.ReadFile(ending+".log"))), "asked\n")
	refusing := script(t, greet, responses(started, `"error": {"kind": "BrokerFailed", "message": "m"}`, started))
	must(kbroker.New(ctx, kbroker.Program(refusing)))
	fails(t, errorOf(kbroker.New(ctx, kbroker.Program(refusing))), kbroker.ErrBrokerFailed)
}

func TestAProgramThatCannotBeRunFailsTheStart(t *testing.T) {
	program := script(t)
	check(os.WriteFile(program, []byte("no program"), 0o755))
	fails(t, errorOf(kbroker.New(ctx, kbroker.Program(program))), kbroker.ErrHostFailed, "cannot be run", "pip install")
}

func TestAHostThatIgnoresTheEndOfItsInputIsKilled(t *testing.T) {
	program := script(t, "echo nonsense", "exec sleep 120")
	t.Parallel() // it waits for the grace
	fails(t, errorOf(kbroker.New(ctx, kbroker.Program(program))), kbroker.ErrHostFailed, "signal: killed")
}

func TestARuleWaitsForItsOwnHits(t *testing.T) {
	program := script(t, greet, responses(started, `"result": {"id": 5}`, done))
	rule := must(must(kbroker.New(ctx, kbroker.Program(program))).Faults().Add(ctx))
	check(rule.WaitHits(ctx, kbroker.WithHits(3)))
	contains(t, string(must(os.ReadFile(program+".log"))), `"hits":3`, `:5`, `"operation":"wait/hits"`)
}

func TestAResponseThatArrivesInPartsWhileNobodyWaitsIsNotLost(t *testing.T) {
	program := script(t, greet, responses(started),
		`read -r line; printf '{"id": 2, "res'; : > "$0.asked"`,
		`read -r line; echo 'ult": {}}'; echo '{"id": 3, "result": {"text": "third"}}'; read -r line`)
	kafka := must(kbroker.New(ctx, kbroker.Program(program)))
	cancellable, cancel := context.WithCancel(ctx)
	go func() {
		readWhenWritten(program + ".asked")
		cancel()
	}()
	fails(t, kafka.Reset(cancellable), context.Canceled)
	equal(t, must(kafka.Report(ctx)), "third")
}

func TestEachMethodOfANodeSendsItsOperationAndOnlyTheFirstCloseSendsStop(t *testing.T) {
	program := script(t, greet, responses(started, done, done, done, done, done, done))
	kafka := must(kbroker.New(ctx, kbroker.Program(program)))
	node := kafka.Nodes()[0]
	check(errors.Join(node.Stop(ctx), node.Kill(ctx), node.Start(ctx), node.Pause(ctx), node.Resume(ctx)))
	check(errors.Join(kafka.Close(), kafka.Close()))
	lines := strings.Split(string(must(os.ReadFile(program+".log"))), "\n")
	for i, name := range []string{"stop", "kill", "start", "pause", "resume"} {
		contains(t, lines[i+1], fmt.Sprintf(`{"arguments":{"node":2},"broker":7,"operation":%q}`, name))
	}
	contains(t, lines[6], `"method":"stop","params":{"broker":7}`)
}

func TestABrokerThatHasFailedFailsItsTest(t *testing.T) {
	crashed := `"error": {"kind": "BrokerFailed", "message": "It has crashed."}`
	program := kbroker.Program(script(t, greet, responses(started, `"result": {"text": "goodbye"}`, started, crashed)))
	passed := record(t, func(r *recorder) { kbroker.Start(r, program) })
	equal(t, passed.failed, false)
	equal(t, passed.output.String(), "goodbye\n")
	failed := record(t, func(r *recorder) { kbroker.Start(r, program) })
	equal(t, failed.failed, true)
	contains(t, failed.output.String(), "It has crashed.")
}

func TestCloseReturnsTheErrorsOfTheChecker(t *testing.T) {
	program := script(t, greet, responses(started, `"error": {"kind": "CheckFailed", "message": "lost records"}`))
	kafka := must(kbroker.New(ctx, kbroker.Program(program), kbroker.Check(), kbroker.Chaos(0)))
	fails(t, kafka.Close(), kbroker.ErrCheckFailed, "lost records")
	contains(t, string(must(os.ReadFile(program+".log"))), `{"chaos":0,"check":true,`)
}

func TestABrokerWhoseStartWasCancelledIsStopped(t *testing.T) {
	program := script(t, greet, `read -r line; : > "$0.asked"`, `until [ -e "$0.cancelled" ]; do sleep 0.01; done`,
		`echo '{"id": 1, `+started+`}'`, `read -r line; echo "$line" > "$0.new"; mv "$0.new" "$0.log"`)
	cancellable, cancel := context.WithCancel(ctx)
	go func() {
		readWhenWritten(program + ".asked")
		cancel()
	}()
	_, err := kbroker.New(cancellable, kbroker.Program(program))
	fails(t, err, context.Canceled)
	check(os.WriteFile(program+".cancelled", nil, 0o644))
	contains(t, readWhenWritten(program+".log"), `"method":"stop","params":{"broker":7}`)
}

func readWhenWritten(path string) string {
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		if text, err := os.ReadFile(path); err == nil {
			return string(text)
		}
	}
	return ""
}
