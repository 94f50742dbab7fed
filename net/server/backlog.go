package server

import "time"

// A task is work that a handler hands to an event loop with Conn.Post. The loop runs tasks once in each pass, that is,
// between two polls of its sockets. Tasks for which a pass has no time wait in loop.backlog, a queue in which users take turns.

// maxTaskTimePerPass is how long a loop runs the tasks of connections in one pass. A limit is needed because a task may read
// thousands of partitions, and one user may post a task for each of its connections.
const maxTaskTimePerPass = 2 * time.Millisecond

// postedTask is a Task and the connection that it works for. conn is nil for the loop's own tasks, which never wait in the
// backlog.
type postedTask struct {
	Task
	conn *Conn
}

// TaskMeter is told how long the tasks of a connection take, so that a quota can be charged. It must not block.
type TaskMeter interface {
	Worked(start, end time.Time)
}

// run runs the task, and reports its duration to the connection's TaskMeter if there is one.
func (t postedTask) run() {
	if t.conn == nil || t.conn.TaskMeter == nil {
		t.Run()
		return
	}
	meter := t.conn.TaskMeter
	start := time.Now()
	t.Run()
	meter.Worked(start, time.Now())
}

// runTasks runs the tasks of one pass. posted holds those that have arrived since the previous pass. All of the loop's own
// tasks run. The tasks of connections run for up to maxTaskTimePerPass, and the rest stay in the backlog. At least one
// of them runs in every pass, so the backlog always advances.
func (l *loop) runTasks(posted []postedTask) {
	if len(posted) == 0 && l.backlog.empty() {
		return
	}
	began := time.Now()
	hasTimeFor := func(i int) bool { return i == 0 || time.Since(began) < maxTaskTimePerPass }
	for i, t := range posted {
		ownTask := t.conn == nil
		runsDirectly := !ownTask && l.backlog.empty() && hasTimeFor(i) // it must not overtake the backlog
		if ownTask || runsDirectly {
			t.run()
		} else {
			l.backlog.push(t.conn.User(), t)
		}
	}
	for !l.backlog.empty() {
		l.backlog.pop().run()
		if time.Since(began) >= maxTaskTimePerPass {
			return
		}
	}
}
