package server

import "time"

// taskTime is how long one pass runs the tasks of connections. The remaining tasks wait in loop.backlog, where users take
// turns. A limit is needed because a task may read thousands of partitions, and one user may post a task for each of its
// connections.
const taskTime = 2 * time.Millisecond

// postedTask is a Task and the connection that it works for, which is nil for the loop's own tasks.
type postedTask struct {
	Task
	conn *Conn
}

// TaskMeter is told how long the tasks of a connection take, so that a quota can be charged. It must not block.
type TaskMeter interface {
	Worked(start, end time.Time)
}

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

// runTasks runs all of the loop's own tasks in posted. It runs the tasks of connections until taskTime has passed, but at
// least one of them, and leaves the others in the backlog.
func (l *loop) runTasks(posted []postedTask) {
	if len(posted) == 0 && l.backlog.empty() {
		return
	}
	began := time.Now()
	hasTimeFor := func(i int) bool { return i == 0 || time.Since(began) < taskTime }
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
		if time.Since(began) >= taskTime {
			return
		}
	}
}
