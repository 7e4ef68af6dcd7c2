// Package view provides the display code shared by "tally top" and "tally demo": a terminal screen
// that refreshes itself, tables, and the table of members, which "tally status" prints too.
package view

import (
	"context"
	"errors"
	"io"
	"time"

	tea "charm.land/bubbletea/v2"
)

// Screen shows data as text on a terminal. The functions Text and Key are called by
// one goroutine.
type Screen[T any] struct {
	// Interval is the time between two calls of Fetch.
	Interval time.Duration
	// Fetch returns new data for a terminal of this height. It may block.
	Fetch func(height int) T
	// Text returns what to show. Lines that are too long are cut off.
	Text func(data T, width, height int) string
	// Key handles a key. It returns an action to run in the background, or nil. The
	// keys q, Esc and Ctrl-C end the screen instead.
	Key func(key string) (action func())
}

// Show shows the screen until the user ends it or ctx ends.
func (s Screen[T]) Show(ctx context.Context, in io.Reader, out io.Writer) error {
	program := tea.NewProgram(model[T]{screen: s, width: 100, height: 30},
		tea.WithContext(ctx), tea.WithInput(in), tea.WithOutput(out), tea.WithoutSignalHandler())
	_, err := program.Run()
	if errors.Is(err, tea.ErrProgramKilled) && ctx.Err() != nil {
		return nil
	}
	return err
}

// model implements tea.Model.
type model[T any] struct {
	screen        Screen[T]
	data          *T // nil until the first Fetch returns
	width, height int
}

// The messages of the model, besides those of the library.
type (
	fetchedMsg[T any] struct{ data T }
	fetchMsg          struct{} // it is time for the next Fetch
	actedMsg          struct{} // an action has ended; the screen is drawn again
)

func (m model[T]) Init() tea.Cmd { return m.fetch() }

func (m model[T]) fetch() tea.Cmd {
	height := m.height
	return func() tea.Msg { return fetchedMsg[T]{m.screen.Fetch(height)} }
}

func (m model[T]) Update(message tea.Msg) (tea.Model, tea.Cmd) {
	switch message := message.(type) {
	case tea.WindowSizeMsg:
		m.width, m.height = message.Width, message.Height
	case fetchedMsg[T]:
		m.data = &message.data
		return m, tea.Tick(m.screen.Interval, func(time.Time) tea.Msg { return fetchMsg{} })
	case fetchMsg:
		return m, m.fetch()
	case tea.KeyPressMsg:
		return m, m.press(message.String())
	}
	return m, nil
}

func (m model[T]) press(key string) tea.Cmd {
	switch key {
	case "q", "esc", "ctrl+c":
		return tea.Quit
	}
	action := m.screen.Key(key)
	if action == nil {
		return nil
	}
	return func() tea.Msg {
		action()
		return actedMsg{}
	}
}

func (m model[T]) View() tea.View {
	text := "Asking the cluster..."
	if m.data != nil {
		text = fit(m.screen.Text(*m.data, m.width, m.height), m.width)
	}
	view := tea.NewView(text)
	view.AltScreen = true
	return view
}
