package config

import (
	"crypto/sha256"
	"fmt"
	"os"
	"slices"

	"github.com/cdc-relay/cdc-relay/internal/config/document"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
)

// Difference says in which settings a file differs from the configuration of a running process.
type Difference struct {
	Reloadable   []string // keys
	NeedRestart  []string // keys
	Destinations []string // the static destinations that are added, changed or removed
}

// Compare returns how a file differs from c. Comments, the order of keys and the spelling of values make no difference.
func (c *Config) Compare(file *Config) (d Difference) {
	merged, unapplied, err := c.Reload(file)
	if err != nil {
		d.NeedRestart = c.changedKeys(file)
	} else {
		d.Reloadable, d.NeedRestart = c.changedKeys(&merged), unapplied
	}
	for _, one := range slices.Concat(c.Destinations, file.Destinations) {
		isSame := func(other Destination) bool {
			return one.Name == other.Name && len(document.ChangedKeys(&one, &other)) == 0
		}
		inBoth := slices.ContainsFunc(c.Destinations, isSame) && slices.ContainsFunc(file.Destinations, isSame)
		if !inBoth && !slices.Contains(d.Destinations, one.Name) {
			d.Destinations = append(d.Destinations, one.Name)
		}
	}
	return d
}

// SourceChanged reports whether the bytes of the config file, or of a schema that it names, have changed since the
// Config was loaded. The digest identifies the current bytes. A pipe never changes, because it can be read only once.
func (c *Config) SourceChanged() (digest string, changed bool) {
	path := c.origin.path
	if info, err := os.Stat(path); path == "" || err == nil && !info.Mode().IsRegular() {
		return c.origin.sourceDigest, false
	}
	content, _ := parse.ReadFile(path) // Load reports the error.
	digest = c.digestOfSource(content)
	return digest, digest != c.origin.sourceDigest
}

func (c *Config) digestOfSource(content []byte) string {
	var schemas []string
	for _, t := range c.EventTypes {
		if t.SchemaFile != "" {
			schemas = append(schemas, parse.Unquote(t.SchemaFile))
		}
	}
	for _, version := range c.PayloadVersions {
		for _, change := range version.Changes {
			if change.SchemaBeforeFile != "" {
				schemas = append(schemas, parse.Unquote(change.SchemaBeforeFile))
			}
		}
	}
	return fmt.Sprintf("%x%s", sha256.Sum256(content), watched.digestOf(schemas))
}
