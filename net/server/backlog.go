package server

import (
	"time"

	"millrace/net/fair"
)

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

// backlog holds the tasks for which a pass had no time. Users take turns, and the tasks of one user keep their order.
// It is loop only.
type backlog struct {
	tasks map[fair.User][]postedTask
	turns []fair.User // the users that have tasks
}

func (b *backlog) empty() bool { return len(b.turns) == 0 }

func (b *backlog) push(u fair.User, t postedTask) {
	if b.tasks == nil {
		b.tasks = map[fair.User][]postedTask{}
	}
	if len(b.tasks[u]) == 0 {
		b.turns = append(b.turns, u)
	}
	b.tasks[u] = append(b.tasks[u], t)
}

// pop removes the next task. The backlog must not be empty.
func (b *backlog) pop() postedTask {
	u := b.turns[0]
	tasks := b.tasks[u]
	t := tasks[0]
	tasks[0], b.turns = postedTask{}, b.turns[1:]
	if len(tasks) == 1 {
		delete(b.tasks, u)
	} else {
		b.tasks[u], b.turns = tasks[1:], append(b.turns, u)
	}
	return t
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
