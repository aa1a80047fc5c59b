package kit

import (
	"os"
	"strings"
	"testing"

	"github.com/creack/pty"
)

// Columns is the width of the terminal that OpenTerminal returns.
const Columns = 100

// OpenTerminal returns both ends of a pseudo-terminal. A read at the user's end fails once the program's is closed.
func OpenTerminal(t *testing.T) (user, program *os.File) {
	t.Helper()
	user, program, err := pty.Open()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		program.Close()
		user.Close()
	})
	if err := pty.Setsize(program, &pty.Winsize{Rows: 40, Cols: Columns}); err != nil {
		t.Fatal(err)
	}
	return user, program
}

// AsSeen returns what a terminal shows of a text with carriage returns. A progress bar that was not removed stays.
func AsSeen(written string) string {
	lines := strings.Split(written, "\n")
	for i, line := range lines {
		var seen []rune
		for part := range strings.SplitSeq(line, "\r") {
			over := []rune(part)
			seen = append(over, seen[min(len(over), len(seen)):]...)
		}
		lines[i] = strings.TrimRight(string(seen), " ")
	}
	return strings.Join(lines, "\n")
}
