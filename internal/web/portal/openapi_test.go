package portal

import (
	"net/http"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/web/once"
	"github.com/cdc-relay/cdc-relay/test/apidoc"
)

func TestDocumentHasEachRouteRoleAndCode(t *testing.T) {
	t.Parallel()
	document, links := apidoc.Read("openapi.json")(t), make(map[string]string)
	for pattern := range routes {
		method, path, _ := strings.Cut(pattern, " ")
		sentence := "Needs a link that isn't read-only."
		if method == http.MethodGet {
			sentence = "A read-only link is enough."
		}
		links[method+" "+apiPrefix+path] = sentence
	}
	document.CheckRoutes(t, links)

	codes := []string{codeInvalid, codeNoRoute, codeConflict, codeUnavailable}
	for _, known := range knownErrors {
		codes = append(codes, known.code)
	}
	for _, refusal := range once.Refusals {
		codes = append(codes, refusal.Code)
	}
	document.CheckCodes(t, codes)
}
