package top

import (
	"context"
	"io"
	"slices"
	"strconv"
	"time"

	tea "charm.land/bubbletea/v2"

	"millrace/broker/base/metrics/status"
	"millrace/tools/client/health"
)

const (
	// healthInterval is long, because a check reads the metadata of all partitions.
	healthInterval = 10 * time.Second
	// sampleDelay is how long after the brokers' sampling time the view asks for the new sample.
	sampleDelay = 200 * time.Millisecond
)

// Run shows the view on a terminal until the user quits or ctx ends.
func Run(ctx context.Context, source *Source, first Snapshot, in io.Reader, out io.Writer) error {
	asking, stop := context.WithCancel(ctx)
	defer stop()
	m := &model{Snapshot: first, updated: time.Now(), checked: time.Now()}
	m.askStatus = func() tea.Msg {
		time.Sleep(time.Until(time.Now().Truncate(status.Interval).Add(status.Interval + sampleDelay)))
		c, err := source.Status(asking)
		return statusAnswer{c, err, time.Now()}
	}
	m.askHealth = func() tea.Msg {
		h, _ := source.Health(asking) // the next status reports a broker that has failed
		return healthAnswer{h}
	}
	_, err := tea.NewProgram(m, tea.WithContext(ctx), tea.WithInput(in), tea.WithOutput(out), tea.WithoutSignalHandler(), tea.WithFPS(20)).Run()
	if ctx.Err() != nil {
		return nil
	}
	return err
}

type statusAnswer struct {
	cluster *status.Cluster
	err     error
	at      time.Time
}

type healthAnswer struct{ report *health.Report } // nil after an error

// model is the state of the view. One request for the status is always under way.
type model struct {
	askStatus, askHealth tea.Cmd

	Snapshot
	updated  time.Time // when Status arrived
	err      error     // why Status is out of date
	checked  time.Time // when the last health check began
	checking bool

	width, height int
	page          int // 0 is the overview, and n is sections[n-1]
	sortedBy      int // a column of the page's table; 0 keeps the table's own order
	scrolled      int // rows above the first that is shown
}

func (m *model) Init() tea.Cmd { return m.askStatus }

func (m *model) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch msg := msg.(type) {
	case tea.WindowSizeMsg:
		m.width, m.height = msg.Width, msg.Height
	case tea.KeyPressMsg:
		return m, m.press(msg.String())
	case statusAnswer:
		return m, tea.Batch(m.askStatus, m.setStatus(msg))
	case healthAnswer:
		m.checking = false
		if msg.report != nil {
			m.Health = msg.report
		}
	}
	return m, nil
}

// setStatus returns a health check if one is due. A broker that fails or returns makes it due at once.
func (m *model) setStatus(a statusAnswer) tea.Cmd {
	m.err = a.err
	if a.err != nil {
		return nil
	}
	if !slices.EqualFunc(m.Status.Nodes, a.cluster.Nodes, func(a, b status.Node) bool { return a.Error == b.Error }) {
		m.checked = time.Time{}
	}
	m.Status, m.updated = a.cluster, a.at
	if m.checking || a.at.Sub(m.checked) < healthInterval {
		return nil
	}
	m.checking, m.checked = true, a.at
	return m.askHealth
}

func (m *model) press(key string) tea.Cmd {
	pages := len(sections) + 1
	switch key {
	case "q", "ctrl+c", "esc":
		return tea.Quit
	case "tab", "right", "l":
		m.open((m.page + 1) % pages)
	case "shift+tab", "left", "h":
		m.open((m.page + pages - 1) % pages)
	case "s":
		if m.page > 0 {
			m.sortedBy, m.scrolled = m.table().nextSortable(m.sortedBy), 0
		}
	case "down", "j":
		m.scroll(1)
	case "up", "k":
		m.scroll(-1)
	case "pgdown", "space":
		m.scroll(m.tableRows())
	case "pgup":
		m.scroll(-m.tableRows())
	default:
		if n, err := strconv.Atoi(key); err == nil && n >= 1 && n <= pages {
			m.open(n - 1)
		}
	}
	return nil
}

func (m *model) open(page int) { m.page, m.sortedBy, m.scrolled = page, 0, 0 }

func (m *model) scroll(rows int) {
	if m.page > 0 {
		m.scrolled = max(min(m.scrolled+rows, len(m.table().rows)-m.tableRows()), 0)
	}
}

// table returns the table of a page other than the overview.
func (m *model) table() table { return sections[m.page-1].table(m.Status).sorted(m.sortedBy) }
