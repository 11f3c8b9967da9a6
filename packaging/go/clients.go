package kbroker

import (
	"crypto/tls"
	"crypto/x509"
	"maps"
	"os"
	"slices"
	"strings"
)

// Credentials are the SASL login of a user of a secure broker.
type Credentials struct {
	Mechanism string // as Kafka names it, such as SCRAM-SHA-256
	User      string
	Password  string
}

// Bootstrap returns bootstrap.servers: each node's HOST:PORT, with commas between them.
func (b *Broker) Bootstrap() string { return b.started.Bootstrap }

// Addresses returns each node's HOST:PORT.
func (b *Broker) Addresses() []string { return strings.Split(b.started.Bootstrap, ",") }

// RegistryURL returns the URL of the schema registry, or "" without the option [Registry].
func (b *Broker) RegistryURL() string { return b.started.RegistryURL }

// TLSConfig returns a new configuration that trusts the broker, or nil without the option [Secure].
func (b *Broker) TLSConfig() *tls.Config {
	if b.roots == nil {
		return nil
	}
	return &tls.Config{RootCAs: b.roots.Clone(), MinVersion: tls.VersionTLS12}
}

// Credentials returns the login of admin, alice or bob. It needs the option [Secure].
func (b *Broker) Credentials(user string) (Credentials, error) {
	login := b.started.Login
	if login == nil {
		return Credentials{}, invalidArgument("The broker has no logins. Start it with kbroker.Secure().")
	}
	password, err := lookUp("user", user, login.Passwords)
	if err != nil {
		return Credentials{}, err
	}
	return Credentials{login.Mechanism, user, password}, nil
}

// ClientSettings returns the address and any login as the properties of a client, such as
// "librdkafka". The user is admin, alice or bob, and matters only for a secure broker.
func (b *Broker) ClientSettings(client, user string) (map[string]string, error) {
	byClient, err := lookUp("user", user, b.started.ClientSettings)
	if err != nil {
		return nil, err
	}
	settings, err := lookUp("client", client, byClient)
	return maps.Clone(settings), err
}

func lookUp[T any](kind, name string, known map[string]T) (T, error) {
	value, ok := known[name]
	if ok {
		return value, nil
	}
	var names []string
	for each := range known {
		names = append(names, each)
	}
	slices.Sort(names)
	return value, invalidArgument("Unknown %s %q. Use one of: %s.", kind, name, strings.Join(names, ", "))
}

func readRoots(file string) (*x509.CertPool, error) {
	pem, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, hostFailed("%s holds no certificate.", file)
	}
	return roots, nil
}
