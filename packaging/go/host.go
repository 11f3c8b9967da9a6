package kbroker

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	stderrTailMax = 4096
	exitGrace     = 5 * time.Second
	installHint   = "In a clone of kbroker, run `pip install .`, or run `packaging/archive/build DIR` " +
		"and set KBROKER_PROGRAM to DIR/kbroker/kbroker."
)

var greetingTimeout = time.Minute

// The running host of each program. A host ends with this process, which holds its standard input.
var (
	hostsMutex sync.Mutex
	hosts      = map[string]*host{}
)

// host is a process `kbroker host`, which serves concurrent requests as JSON lines.
type host struct {
	program  string
	requests chan []byte
	ended    chan struct{} // closed after failure is set
	failure  error

	mutex   sync.Mutex
	lastID  int
	pending map[int]chan response
}

type response struct {
	ID     int    `json:"id"`
	Result fields `json:"result"`
	Error  *Error `json:"error"`
}

// hostFor returns the host of a program, and starts one if none runs.
func hostFor(program string) (*host, error) {
	if program == "" {
		program = os.Getenv("KBROKER_PROGRAM")
	}
	if program == "" {
		program = "kbroker"
	}
	path, err := exec.LookPath(program)
	if err != nil {
		return nil, hostFailed("The program %s was not found (%v). %s", program, err, installHint)
	}
	hostsMutex.Lock()
	defer hostsMutex.Unlock()
	if running := hosts[path]; running != nil {
		select {
		case <-running.ended:
		default:
			return running, nil
		}
	}
	endWithRunner()
	started, err := startHost(path)
	if err != nil {
		return nil, hostFailed("The program %s cannot be run (%v). %s", path, err, installHint)
	}
	hosts[path] = started
	return started, nil
}

func startHost(program string) (*host, error) {
	command := exec.Command(program, "host", "--protocol", strconv.Itoa(protocol))
	stderr := &stderrTail{}
	command.Stderr = stderr
	command.WaitDelay = exitGrace
	stdin, err := command.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := command.Start(); err != nil {
		return nil, err
	}
	h := &host{
		program:  program,
		requests: make(chan []byte),
		ended:    make(chan struct{}),
		pending:  map[int]chan response{},
	}
	go func() {
		reason := h.serve(stdin, stdout)
		stdin.Close()
		kill := time.AfterFunc(exitGrace, func() { command.Process.Kill() })
		command.Wait() // its error is in ProcessState
		kill.Stop()
		message := fmt.Sprintf("%s (%s)\n%s", reason, command.ProcessState, stderr.text)
		h.failure = hostFailed("%s", strings.TrimSpace(message))
		close(h.ended)
	}()
	return h, nil
}

// serve passes requests and responses on until the host is of no more use, and returns why.
func (h *host) serve(stdin io.Writer, stdout io.ReadCloser) string {
	lines := bufio.NewReader(stdout)
	timeout := time.AfterFunc(greetingTimeout, func() { stdout.Close() })
	line, _ := lines.ReadBytes('\n') // after an error, the line is no valid greeting
	timeout.Stop()
	if problem := checkGreeting(line); problem != "" {
		return fmt.Sprintf("The program %s %s. This library needs kbroker %s or later. %s",
			h.program, problem, Version, installHint)
	}
	go h.write(stdin)
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return fmt.Sprintf("The host %s has ended, and its brokers with it.", h.program)
		}
		var received response
		var waiting chan response
		decoder := json.NewDecoder(bytes.NewReader(line))
		decoder.UseNumber() // a float64 cannot hold every offset
		if decoder.Decode(&received) == nil {
			h.mutex.Lock()
			waiting = h.pending[received.ID]
			delete(h.pending, received.ID)
			h.mutex.Unlock()
		}
		if waiting == nil {
			return fmt.Sprintf("The host %s sent a line that is no response: %.300s", h.program, line)
		}
		waiting <- received
	}
}

func (h *host) write(stdin io.Writer) {
	for {
		select {
		case line := <-h.requests:
			stdin.Write(line) // fails only if the host has ended, which serve reports
		case <-h.ended:
			return
		}
	}
}

// checkGreeting returns what is wrong with the host's first line, or "".
func checkGreeting(line []byte) string {
	var greeting struct {
		Protocol int
		Version  string
	}
	if json.Unmarshal(line, &greeting) != nil || greeting.Protocol != protocol {
		return fmt.Sprintf("did not start as a host of protocol %d", protocol)
	}
	var has, needs [3]int
	fmt.Sscanf(greeting.Version, "%d.%d.%d", &has[0], &has[1], &has[2]) // a missing part is 0
	fmt.Sscanf(Version, "%d.%d.%d", &needs[0], &needs[1], &needs[2])
	if slices.Compare(has[:], needs[:]) < 0 {
		return "has version " + greeting.Version
	}
	return ""
}

// send hands a request to the host, and returns the channel on which its response will arrive.
func (h *host) send(ctx context.Context, method string, params fields) (<-chan response, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	arrival := make(chan response, 1)
	h.mutex.Lock()
	h.lastID++
	id := h.lastID
	h.pending[id] = arrival
	h.mutex.Unlock()
	line, err := json.Marshal(fields{"id": id, "method": method, "params": params})
	if err != nil {
		err = invalidArgument("%v", err)
	} else {
		select {
		case h.requests <- append(line, '\n'):
			return arrival, nil
		case <-h.ended:
			err = h.failure
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	h.mutex.Lock()
	delete(h.pending, id)
	h.mutex.Unlock()
	return nil, err
}

// receive waits for a response, and returns its result.
func (h *host) receive(ctx context.Context, arrival <-chan response) (fields, error) {
	var received response
	select {
	case received = <-arrival:
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-h.ended:
		if len(arrival) == 0 {
			return nil, h.failure
		}
		received = <-arrival
	}
	if received.Error != nil {
		return nil, received.Error
	}
	return received.Result, nil
}

func (h *host) request(ctx context.Context, method string, params fields) (fields, error) {
	arrival, err := h.send(ctx, method, params)
	if err != nil {
		return nil, err
	}
	return h.receive(ctx, arrival)
}

// stderrTail copies the host's standard error to ours, and keeps its end for an error message.
type stderrTail struct{ text []byte }

func (s *stderrTail) Write(written []byte) (int, error) {
	s.text = append(s.text, written...)
	s.text = s.text[max(0, len(s.text)-stderrTailMax):]
	os.Stderr.Write(written) // the host must go on even if ours is closed
	return len(written), nil
}
