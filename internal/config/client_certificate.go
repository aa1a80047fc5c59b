package config

import (
	"crypto/tls"
	"encoding/pem"
)

// ClientCertificate names the PEM files of a client certificate.
type ClientCertificate struct {
	// PEM file of the certificate that rows without their own present. The portal offers the certificate for download,
	// but never a key that the file has too.
	CertFile string `yaml:"cert_file"`
	// PEM file of the certificate's key.
	KeyFile string `yaml:"key_file"`
}

// Certificate is a client certificate that has been read. Rows inherit it in this form, because a file that is missing
// for a moment must not make them invalid.
type Certificate struct {
	PEM  string // the chain, without the key
	pair tls.Certificate
}

// RowCertificate returns the certificate of destinations_table.defaults, or nil.
func (c *Config) RowCertificate() *Certificate { return c.certificate }

func (c *Config) readCertificate() error {
	files := c.DestinationsTable.Defaults.TLS
	if files == (ClientCertificate{}) {
		return nil
	}
	pair, err := TLS{CertFile: files.CertFile, KeyFile: files.KeyFile}.keyPair()
	c.certificate = &Certificate{pair: pair}
	for _, der := range pair.Certificate {
		c.certificate.PEM += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	return err
}

// LoadTLS is TLS.Load with the certificate that a row inherits.
func (d *Destination) LoadTLS() (*tls.Config, error) {
	loaded, err := d.TLS.Load()
	if err != nil || d.Certificate == nil {
		return loaded, err
	}
	if loaded == nil {
		loaded = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	loaded.Certificates = []tls.Certificate{d.Certificate.pair}
	return loaded, nil
}
