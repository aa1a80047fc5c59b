package previous

// leftOut has the reason for each test of the previous release that doesn't run, by the name of its function. A test
// belongs here only if it demands something that users can't rely on, such as a wording or a wrong result.
var leftOut = map[string]string{}
