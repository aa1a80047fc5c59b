package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cdc-relay/cdc-relay/internal/config/document"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
)

// Load reads the configuration from a file and the environment, adds defaults and checks it. If optional is true, the
// file may be missing. No error shows a secret. See also RefusedError.
func Load(path string, optional bool) (Config, error) {
	content, err := parse.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) && optional {
		return parseFile("", nil)
	}
	if err != nil {
		return Default(), hint.Wrap(fmt.Errorf("read config: %w", err),
			"name the file with --config, or set CDC_RELAY_DATABASE_URL and the other settings in the environment")
	}
	return parseFile(path, content)
}

// parseFile is Load for a file that was read. path is "" without a file.
func parseFile(path string, content []byte) (Config, error) {
	cfg, err := decode(path, content)
	if err == nil {
		err = cfg.resolve()
	}
	if err != nil && len(cfg.Refusals) == 0 {
		err = cmp.Or(document.CheckText(path, content), err) // A wrong encoding causes all kinds of errors.
	}
	return cfg, err
}

// decode returns the settings of a file and the environment, without further defaults or checks.
func decode(path string, content []byte) (Config, error) {
	cfg := Default()
	cfg.Tracing.ServiceName = cmp.Or(os.Getenv("OTEL_SERVICE_NAME"), cfg.Tracing.ServiceName)
	src := origin{Document: document.New(), path: path, content: content, secretFiles: secretFiles{}}
	src.Removed = removedKeys
	if err := src.DecodeFile(path, content, &cfg); err != nil {
		return cfg, err
	}
	if err := src.DecodeEnvironment(&cfg); err != nil {
		return cfg, err
	}
	src.files = cfg.rotatingFiles()
	src.digest, src.sourceDigest = watched.digestOf(src.files), cfg.digestOfSource(content)
	cfg.initHandlers(src)
	cfg.origin = src
	return cfg, nil
}

// resolve completes and checks decoded settings.
func (c *Config) resolve() error {
	if err := c.complete(c.origin); err != nil {
		return err
	}
	if err := c.check(c.origin); err != nil {
		return cmp.Or(c.origin.secretFiles.refusal(), err) // A line of a refused file may be no valid secret.
	}
	c.review(c.origin)
	c.Warnings, c.Refusals = c.origin.Warnings, c.origin.Refusals
	return refused(c.Refusals)
}

// review refuses the settings that are well-formed but unsafe, and warns about those that are probably a mistake.
func (c *Config) review(src origin) {
	c.requireFacts(src)
	c.refusePlaceholders(src)
	c.reviewPatterns(src)
	c.warnAboutWrapping(src)
	c.reviewDestinations(src)
	c.reviewTokens(src)
	c.reviewRedaction(src)
	c.warnAboutBareKeys(src)
	c.warnAboutUnusedSecrets(src)
	c.warnAboutUnusedPartners(src)
	c.warnAboutSharedSecrets(src)
	c.warnAboutSignedURLs(src)
	c.refuseUnsafeInbox(src)
	c.warnAboutSeparateEntities(src)
	c.warnAboutUnsignedOriginals(src)
	c.refusePaddedSecrets(src)
	src.secretFiles.review(src)
}

// complete reads the files of secrets, adds the defaults of entries of lists, and normalizes values.
func (c *Config) complete(src origin) error {
	c.refuseEmptyValues(src)
	if key, err := src.secretFiles.read(c); err != nil {
		return src.at(key, err.Error())
	}
	if len(c.Outboxes) > 0 {
		c.chooseUnnamedOutbox(src)
	}
	for i := range c.Outboxes {
		c.Outboxes[i].applyMissingDefaults(src, indexed("outboxes", i))
		c.Outboxes[i].Columns.withoutQuotedBlanks()
	}
	c.Outbox.Columns.withoutQuotedBlanks()
	for i := range c.Inbox.Partners {
		c.Inbox.Partners[i].applyDefaultPreset()
		c.Inbox.Partners[i].refuseHexAsBase64(src, indexed("inbox.partners", i))
	}
	for i := range c.Destinations {
		c.Destinations[i].ApplyDefaults()
		c.Destinations[i].CustomSchemes = c.customSchemes()
		key := indexed("destinations", i) + ".headers"
		if err := src.secretFiles.readHeaders(key, c.Destinations[i].Headers); err != nil {
			return src.at(key, err.Error())
		}
	}
	c.CircuitBreaker.PauseIsSet = src.Source("circuit_breaker.pause") != ""
	if err := c.readCertificate(); err != nil {
		return src.at("destinations_table.defaults.tls", "cert_file and key_file: "+err.Error())
	}
	c.noteIDPrefixes(src)
	c.splitLists()
	c.refuseDoubtfulURLs(src)
	return cmp.Or(c.completeEventTypes(src), c.completeVersions(src))
}

// chooseUnnamedOutbox decides whether outbox.table is used in addition to outboxes. If variables leave that open,
// either answer could leave events unsent, or send those of another table.
func (c *Config) chooseUnnamedOutbox(src origin) {
	const key = "outbox.table"
	isDefault := !src.HasFile() && src.Source(key) == ""
	isNamed := slices.ContainsFunc(c.Outboxes, func(o NamedOutbox) bool { return o.Table == c.Outbox.Table })
	switch {
	case isDefault && isNamed, c.Outbox.Table == `""`:
		c.Outbox.Table = ""
	case src.HasFile() && !src.InFile("outbox"):
		if src.Source(key) != "" && !isNamed {
			src.Refuse(key, "would be ignored, because the file has outboxes and no outbox",
				"add `outbox: {}` to the file to deliver this table too, or remove the variable")
		}
		c.Outbox.Table = ""
	case isDefault:
		src.Refuse(key, "is not set beside outboxes, so it is unclear whether "+c.Outbox.Table+" is an outbox too",
			"set "+document.Variable(key)+"="+c.Outbox.Table+` to deliver it, or set it to the two characters "" for none`)
	}
}

// origin records where a Config comes from, so that errors can name the line or the variable of a key.
type origin struct {
	*document.Document
	path    string // "" without a file
	content []byte
	files   []string // the paths of secrets and certificates
	digest  string   // the hash of these files, taken before they were read
	reread  bool     // the same content has passed the checks before

	sourceDigest string // see Config.SourceChanged
	secretFiles  secretFiles
}

// at returns an error about a key.
func (o origin) at(key, problem string) error {
	return hint.Wrap(fmt.Errorf("%s: %s: %s%s", o.Where(key), key, problem, o.References(key)), "correct "+key)
}

func indexed(key string, i int) string { return document.Indexed(key, i) }

// Source returns the line or the variable that sets a key, or "" if it has its default. The Config must come from Load.
func (c *Config) Source(key string) string { return c.origin.Source(key) }
