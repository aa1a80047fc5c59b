package previous

// leftOut has the reason for each test of the previous release that doesn't run, by the name of its function. A test
// belongs here only if it demands something that users can't rely on, such as a wording or a wrong result.
var leftOut = map[string]string{
	"TestG8AdminPage":                      "it expects the page's old words for an empty list of dead letters",
	"TestPagesShowHowFarBehind":            `it expects the page to say "2h" instead of "2 hours"`,
	"TestG8FailingShopIsNamedAndIsAHandle": "it expects status to blame a shop before any other shop has succeeded",
	"TestRoleFileMatchesInit":              "it compares the grants with its own sql/role.sql, which lacks the new tables",
}
