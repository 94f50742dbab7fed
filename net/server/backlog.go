package server

import "time"

// taskTime is how long one pass runs the tasks of connections. The rest waits in the backlog. A task may read thousands
// of partitions, and one user may post a task for each of its connections.
const taskTime = 2 * time.Millisecond

// postedTask is a Task and the connection that it works for, which is nil for the loop's own tasks.
type postedTask struct {
	Task
	conn *Conn
}

// TaskMeter is told how long the tasks of a connection take. It must not block.
type TaskMeter interface {
	Worked(start, end time.Time)
}

func (t postedTask) run() {
	if t.conn == nil || t.conn.TaskMeter == nil {
		t.Run()
		return
	}
	meter, start := t.conn.TaskMeter, time.Now()
	t.Run()
	meter.Worked(start, time.Now())
}

// runTasks runs the loop's own tasks among posted, and then those of connections for taskTime, but at least one.
func (l *loop) runTasks(posted []postedTask) {
	if len(posted) == 0 && l.backlog.empty() {
		return
	}
	began := time.Now()
	for i, t := range posted {
		if t.conn == nil || l.backlog.empty() && (i == 0 || time.Since(began) < taskTime) {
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
