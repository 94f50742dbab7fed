package ordering

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync/atomic"
)

// job is the value of a record: its key's number, and its position among the jobs of that key, from 1.
type job struct{ key, number int }

func (j job) String() string { return fmt.Sprintf("%d:%d", j.key, j.number) }

// journal checks the lines that the workers write for each poll:
//
//	CLIENT WORKER received JOB...
//	CLIENT WORKER accepting JOB...
//	CLIENT WORKER confirmed|refused
type journal struct {
	file    io.Reader
	partial []byte
	lines   int

	// received and accepted are the highest job numbers of each key.
	received, accepted map[int]int
	// late has a job that the worker has received after a later one, until the broker answers its acknowledgement.
	late map[string]job

	// acceptedJobs counts the different jobs that workers have decided to accept. Any goroutine may read it.
	acceptedJobs atomic.Int64

	byClient             map[string]int64 // confirmed polls
	deliveries, lateJobs int
	failure              error
}

func newJournal(file io.Reader) *journal {
	return &journal{file: file, received: map[int]int{}, accepted: map[int]int{}, late: map[string]job{}, byClient: map[string]int64{}}
}

// follow checks the new lines, and returns the first failure so far.
func (j *journal) follow() error {
	if j.failure != nil {
		return j.failure
	}
	more, err := io.ReadAll(j.file)
	j.partial, j.failure = append(j.partial, more...), err
	for j.failure == nil {
		line, rest, complete := bytes.Cut(j.partial, []byte("\n"))
		if !complete {
			break
		}
		j.partial = rest
		j.lines++
		if err := j.check(strings.Fields(string(line))); err != nil {
			j.failure = fmt.Errorf("line %d of the journal: %w", j.lines, err)
		}
	}
	return j.failure
}

func (j *journal) check(fields []string) error {
	if len(fields) < 3 {
		return errors.New("too few fields")
	}
	client, worker, event := fields[0], fields[0]+" "+fields[1], fields[2]
	for _, text := range fields[3:] {
		keyText, numberText, _ := strings.Cut(text, ":")
		key, keyErr := strconv.Atoi(keyText)
		number, numberErr := strconv.Atoi(numberText)
		if err := errors.Join(keyErr, numberErr); err != nil {
			return err
		}
		if event == "accepting" {
			j.acceptedJobs.Add(int64(max(number-j.accepted[key], 0)))
			j.accepted[key] = max(j.accepted[key], number)
		} else if err := j.receive(worker, job{key, number}); err != nil {
			return err
		}
	}
	switch late, isLate := j.late[worker]; {
	case event == "confirmed" && isLate:
		return fmt.Errorf("%s got job %v after a later one, and its acknowledgement was confirmed", worker, late)
	case event == "confirmed":
		j.byClient[client]++
	case event == "refused":
		delete(j.late, worker)
	}
	return nil
}

func (j *journal) receive(worker string, got job) error {
	j.deliveries++
	switch {
	case got.number > j.accepted[got.key]+1:
		return fmt.Errorf("%s got job %v before job %v was accepted", worker, got, job{got.key, j.accepted[got.key] + 1})
	case got.number < j.received[got.key]:
		j.late[worker] = got
		j.lateJobs++
	default:
		j.received[got.key] = got.number
	}
	return nil
}
