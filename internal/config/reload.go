package config

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/config/document"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
)

// CheckWork returns an error if cdc-relay run would have nothing to do.
func (c *Config) CheckWork() error {
	if c.HasRelay() || c.Inbox.Listen != "" {
		return nil
	}
	err := errors.New("nothing to run: the config has neither destinations nor an inbox")
	return hint.Wrap(err, "add one under destinations, or set inbox.listen")
}

// Reload returns the configuration of a running process with the reloadable keys of a file, and the other keys that
// differ in the file. The file and the result must both be valid for a start.
func (c *Config) Reload(file *Config) (merged Config, unapplied []string, err error) {
	if err := file.CheckWork(); err != nil {
		return Config{}, nil, err
	}
	if err := c.checkRemovals(file); err != nil {
		return Config{}, nil, err
	}
	if c.HasRelay() && !slices.Equal(c.versionColumns(), file.versionColumns()) {
		// The relay would take each row's payload for one of the first version.
		err := errors.New("the config changes columns.payload_version, which a reload can't do")
		return Config{}, nil, hint.Wrap(err, "restart the process")
	}
	merged = c.withReloadable(file)
	// Without a handler, a running processor would mark events as applied. Without a processor, no handler is called.
	if c.Inbox.hasHandlers() != merged.Inbox.hasHandlers() {
		err := errors.New("the config adds the inbox's first handler or removes its last one, which a reload can't do")
		return Config{}, nil, hint.Wrap(err, "restart the process")
	}
	unapplied = merged.changedKeys(file)
	if len(unapplied) == 0 {
		return merged, nil, nil
	}
	checked := merged
	checked.origin = origin{Document: document.New(), reread: true}
	if err := checked.check(file.origin); err != nil {
		err = fmt.Errorf("without the changes of %s: %s", strings.Join(unapplied, ", "), hint.Text(err))
		return Config{}, nil, hint.Wrap(err, "restart the process to apply the whole file")
	}
	return merged, unapplied, nil
}

// withReloadable returns c with the reloadable keys of file. The keys of a part that isn't running need a restart.
func (c *Config) withReloadable(file *Config) Config {
	m := *c
	m.Warnings = file.Warnings
	if c.HasRelay() {
		m.Destinations, m.Retry, m.CircuitBreaker = file.Destinations, file.Retry, file.CircuitBreaker
		m.Dispatcher.DeniedNetworks = file.Dispatcher.DeniedNetworks
		table, from := &m.DestinationsTable, file.DestinationsTable
		table.DisableAfter, table.WarnAfter, table.Retry = from.DisableAfter, from.WarnAfter, from.Retry
		m.Signatures, table.Signature, table.Defaults = file.Signatures, from.Signature, from.Defaults
		m.Parking.MaxRows, m.Parking.WhenFull = file.Parking.MaxRows, file.Parking.WhenFull
		m.Portal.MaxParked, m.Portal.SourceAddresses = file.Portal.MaxParked, file.Portal.SourceAddresses
		m.PayloadVersions, m.CurrentPayloadVersion = file.PayloadVersions, file.CurrentPayloadVersion
		m.versions, m.certificate = file.versions, file.certificate
	}
	if c.Portal.Enabled() == file.Portal.Enabled() { // Only a file with a portal has the types that it offers.
		m.EventTypes, m.Portal.EventTypes = file.EventTypes, file.Portal.EventTypes
	}
	if c.Inbox.Listen != "" {
		m.Inbox.Partners, m.Inbox.PublicURL = file.Inbox.Partners, file.Inbox.PublicURL
	}
	// A new or renamed partner would bypass the old machines. Only a restart begins or ends the processing.
	if c.Inbox.Listen != "" && c.Inbox.Processes() && file.Inbox.Processes() {
		m.Inbox.Machines = file.Inbox.Machines
	}
	// Without a credential the metrics are open, which a reload never brings about.
	if file.Admin.hasCredential() {
		m.Admin = file.Admin
		m.Admin.Listen, m.Admin.Redact = c.Admin.Listen, c.Admin.Redact
	}
	return m
}

// changedKeys returns the keys whose values differ in another configuration.
func (c *Config) changedKeys(other *Config) []string {
	a, b := *c, *other
	// The handler rereads its secrets file itself, so only the written settings count.
	a.Inbox.Processing.Handler, b.Inbox.Processing.Handler =
		a.Inbox.Processing.Handler.asWritten(), b.Inbox.Processing.Handler.asWritten()
	return document.ChangedKeys(&a, &b)
}

// checkRemovals rejects a file that takes events away from destinations together with a change that needs a restart.
// The relay would keep reading these events, and mark them as processed without sending them.
func (c *Config) checkRemovals(file *Config) error {
	var pending string
	switch {
	case len(file.Destinations) == 0 && !file.DestinationsTable.Enabled:
		pending = "stops delivering the outbox"
	case file.DestinationsTable.Enabled && !c.DestinationsTable.Enabled:
		pending = "enables destinations_table"
	case slices.ContainsFunc(c.sources(), func(s source) bool { return !slices.Contains(file.sources(), s) }):
		pending = "removes or renames an outbox"
	default:
		return nil
	}
	for _, d := range c.Destinations {
		isSame := func(e Destination) bool { return e.Name == d.Name && reflect.DeepEqual(e.Match, d.Match) }
		if !slices.ContainsFunc(file.Destinations, isSame) {
			err := fmt.Errorf("the config removes destination %s or changes its match, and it %s, which a reload can't do",
				d.Name, pending)
			return hint.Wrap(err, "restart the process to apply both changes together")
		}
	}
	return nil
}

// source is the part of an outbox's settings that decides which events are read, and under which name.
type source struct{ name, table, messagePrefix string }

func (c *Config) sources() (all []source) {
	if c.Outbox.Table != "" {
		all = append(all, source{table: c.OutboxName().String()})
	}
	for _, o := range c.Outboxes {
		all = append(all, source{o.Name, o.Table, o.MessagePrefix})
	}
	return all
}
