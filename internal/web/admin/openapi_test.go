package admin

import (
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/web/admin/access"
	"github.com/cdc-relay/cdc-relay/internal/web/once"
	"github.com/cdc-relay/cdc-relay/test/apidoc"
)

func TestDocumentHasEachRouteRoleAndCode(t *testing.T) {
	t.Parallel()
	document, roles := apidoc.Read("openapi.json")(t), make(map[string]string)
	for pattern, role := range access.Routes() {
		if strings.Contains(pattern, " /api/") && pattern != "GET /api/v1/openapi.json" {
			roles[pattern] = "Needs the role " + string(role) + "."
		}
	}
	document.CheckRoutes(t, roles)

	codes := []string{codeInvalid, codeUnauthorized, codeForbidden, codeNoRoute, codeUnavailable}
	for _, known := range knownErrors {
		codes = append(codes, known.code)
	}
	for _, refusal := range once.Refusals {
		codes = append(codes, refusal.Code)
	}
	document.CheckCodes(t, codes)
}
