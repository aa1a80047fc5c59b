package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/config/document"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
)

// secretFiles are the files that were read, by the key that receives their secrets.
type secretFiles map[string]parse.SecretFile

// read tidies all values, and reads each file that a key such as token_file names into the key without that suffix.
// With an error it returns the key. config points to a Config, or to a part of one.
func (files secretFiles) read(config any) (key string, err error) {
	secrets := make(map[string]document.Field)
	for _, f := range document.Fields(config) {
		if tidy(f); !f.IsSecret() {
			continue
		}
		secrets[f.Key] = f
		if name, isFile := strings.CutSuffix(f.Key, "_file"); isFile && !f.Value.IsZero() {
			if err := files.apply(f.Value.String(), secrets[name]); err != nil {
				return f.Key, err
			}
		}
	}
	return "", nil
}

// apply puts the secrets of a file into their key. It reads the file, unless keepUnusable has supplied its content.
func (files secretFiles) apply(path string, into document.Field) (err error) {
	list, isList := into.Value.Addr().Interface().(*[]string)
	if !isList && !into.Value.IsZero() {
		return errors.New("is set in addition to " + into.Key)
	}
	f, isKept := files[into.Key]
	if !isKept {
		if f, err = readSecretFile(path, into); err != nil {
			return err
		}
		files[into.Key] = f
	}
	if !isList {
		into.Value.SetString(tidyText(into, f.Secrets[0]))
		return nil
	}
	*list = slices.Concat(*list, f.Secrets)
	return nil
}

func readSecretFile(path string, into document.Field) (parse.SecretFile, error) {
	if _, isList := into.Value.Interface().([]string); isList {
		return parse.ReadSecrets(path)
	}
	return parse.ReadToken(path)
}

// readHeaders replaces headers whose names end with _file by the contents of these files. key is the path of the
// headers key.
func (files secretFiles) readHeaders(key string, headers map[string]string) error {
	for name, text := range maps.Clone(headers) {
		header, isFile := strings.CutSuffix(name, "_file")
		if text = parse.Trim(text); isFile && text != "" {
			f, err := parse.ReadToken(text)
			if err != nil {
				return err
			}
			files[key+"."+header], text = f, f.Secrets[0]
		}
		delete(headers, name)
		headers[header] = text
	}
	return nil
}

// review refuses the files that can be meant in two ways, and warns about those that are probably the wrong ones.
func (files secretFiles) review(src origin) {
	for _, key := range slices.Sorted(maps.Keys(files)) {
		if f := files[key]; f.Refusal != nil {
			src.Refuse(key+"_file", f.Refusal.Error(), hint.Of(f.Refusal))
		} else if f.Defect != nil {
			src.Warn(key+"_file", f.Defect.Error(), "check the file, or remove the key")
		}
	}
}

// refusal returns the first refusal of a file, or nil.
func (files secretFiles) refusal() error {
	for _, key := range slices.Sorted(maps.Keys(files)) {
		if err := files[key].Refusal; err != nil {
			return fmt.Errorf("%s_file: %w", key, err)
		}
	}
	return nil
}

// newDefect returns the defect of a file that had none before. It is probably being replaced, so the secrets that were
// read from it stay in use.
func (files secretFiles) newDefect(before secretFiles) (key string, err error) {
	for key, f := range files {
		if f.Defect != nil && before[key].Defect == nil {
			return key + "_file", f.Defect
		}
	}
	return "", nil
}

// unwatched are the files that a reload doesn't apply. Package postgres reads the password for each connection.
var unwatched = []string{"database.password_file", "destinations_table.encryption_key_file", "portal.secret_file"}

// rotatingFiles returns the paths of the secrets and certificates that Reread applies.
func (c *Config) rotatingFiles() (paths []string) {
	for _, f := range document.Fields(c) {
		isSchema := strings.HasPrefix(f.Name(), "schema_")
		if isPath(f.Key) && !f.Value.IsZero() && !slices.Contains(unwatched, f.Key) && !isSchema {
			paths = append(paths, parse.Unquote(f.Value.String()))
		}
	}
	for _, d := range c.Destinations {
		for name, path := range d.Headers {
			if isPath(name) {
				paths = append(paths, parse.Trim(path))
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// FilesChanged reports whether a file of secrets or certificates has changed since the Config was loaded. The digest
// identifies the current contents.
func (c *Config) FilesChanged() (digest string, changed bool) {
	digest = watched.digestOf(c.origin.files)
	return digest, len(c.origin.files) > 0 && digest != c.origin.digest
}

// Reread returns the same configuration with the current contents of its files of secrets and certificates. It ignores
// changes of the config file, which may be unfinished. It reads no unwatched file, so none can block a rotation. A new
// encryption key would also need old_encryption_keys to change with it.
func (c *Config) Reread() (Config, error) { return c.reread(false) }

// RereadUsable is Reread, but a file of secrets that is missing or defective keeps its last content. One such file then
// doesn't keep the old secrets of the others valid.
func (c *Config) RereadUsable() (Config, error) { return c.reread(true) }

// keepUnusable takes over the earlier contents of the files that can't be used now.
func (files secretFiles) keepUnusable(before secretFiles, decoded *Config) {
	secrets := make(map[string]document.Field)
	for _, f := range document.Fields(decoded) {
		secrets[f.Key] = f
	}
	for key, last := range before {
		if path, isField := secrets[key+"_file"]; isField {
			now, err := readSecretFile(parse.Unquote(path.Value.String()), secrets[key])
			isRefused := now.Refusal != nil || slices.ContainsFunc(now.Secrets, placeholder.MatchString) ||
				strings.HasPrefix(key, "inbox.partners") && lacksBareKey(signature.Formats{{}}, now.Secrets)
			if err != nil || isRefused || now.Defect != nil && last.Defect == nil {
				files[key] = last
			}
		}
	}
}

func (c *Config) reread(keepsUnusable bool) (Config, error) {
	fresh, err := decode(c.origin.path, c.origin.content)
	if err != nil {
		return fresh, err
	}
	if keepsUnusable {
		fresh.origin.secretFiles.keepUnusable(c.origin.secretFiles, &fresh)
	}
	fresh.origin.reread, fresh.origin.sourceDigest = true, c.origin.sourceDigest
	fresh.EventTypes, fresh.PayloadVersions = slices.Clone(c.EventTypes), c.PayloadVersions
	table, portal := &fresh.DestinationsTable, &fresh.Portal
	table.EncryptionKey, table.EncryptionKeyFile = c.DestinationsTable.EncryptionKey, ""
	portal.Secret, portal.SecretFile = c.Portal.Secret, ""
	if err := fresh.resolve(); err != nil {
		return fresh, err
	}
	if key, err := fresh.origin.secretFiles.newDefect(c.origin.secretFiles); err != nil {
		return fresh, fresh.origin.at(key, err.Error())
	}
	return fresh, nil
}
