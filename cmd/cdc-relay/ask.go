package main

import (
	"bufio"
	"fmt"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
)

// canAsk reports whether standard input is a terminal. A script never gets a question.
func (c *call) canAsk() bool {
	return terminal.Is(c.InOrStdin())
}

// ask prints a question and returns the answer; "" after Ctrl-C or the end of the input.
func (c *call) ask(question string) string {
	fmt.Fprint(c.ErrOrStderr(), question+" ")
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(c.InOrStdin()).ReadString('\n') // A terminal returns one line per read.
		answer <- strings.TrimSpace(line)
	}()
	select {
	case line := <-answer:
		return line
	case <-c.Context().Done():
		return ""
	}
}
