package webhook

import (
	"fmt"
	"io"
	"net/http"

	"github.com/cdc-relay/cdc-relay/dispatcher"
)

// A response is recorded up to answerKept bytes, and read up to answerRead, so that its connection can be reused.
const (
	answerKept = 2 << 10
	answerRead = 64 << 10
)

// errAnswerTooLong fails an attempt whatever its status: acknowledgements are short, and a long response comes from
// something else, such as a login page.
var errAnswerTooLong = fmt.Errorf("the answer is longer than %d KiB", answerRead>>10)

// readAnswer reads and closes the body of a response. If it is too long, its connection is closed.
func readAnswer(response *http.Response) (string, error) {
	body := response.Body
	defer body.Close()
	if response.ContentLength == 0 {
		return "", nil
	}
	start, err := io.ReadAll(io.LimitReader(body, answerKept))
	kept := dispatcher.Printable(start)
	if err != nil || len(start) < answerKept {
		return kept, err
	}
	rest, err := io.Copy(io.Discard, io.LimitReader(body, answerRead-answerKept+1))
	if err == nil && rest > answerRead-answerKept {
		err = errAnswerTooLong
	}
	return kept, err
}
