package clientconfig

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf16"
)

// formats are the forms in which Print writes the settings, by name.
var formats = map[string]func(f *File) string{
	"java": printJava, "librdkafka": printLibrdkafka, "go": printGo, "python": printPython, "js": printJS,
}

// Formats returns the names of the formats that Print accepts.
func Formats() []string { return []string{"java", "librdkafka", "go", "python", "js"} }

// Print writes the settings of f for the clients of a language. For the formats java and librdkafka, the result is a
// file that Read accepts. Of TLS, it writes only whether it is in use, and the CA.
func (f *File) Print(w io.Writer, format string) error {
	if !slices.Contains(Formats(), format) {
		return fmt.Errorf("unknown format %q: want one of %s", format, strings.Join(Formats(), ", "))
	}
	text := formats[format](f)
	if f.TrustStore != "" { // Its password does not belong in the file of another user.
		comment := "#"
		if format == "go" || format == "js" {
			comment = "//"
		}
		text += fmt.Sprintf("%s Add the CA of the cluster. 'keytool -list -rfc -keystore %s' prints it.\n", comment,
			escape(f.TrustStore))
	}
	_, err := io.WriteString(w, text)
	return err
}

func (f *File) protocol() string {
	switch {
	case f.TLS != nil && f.Mechanism != "":
		return "SASL_SSL"
	case f.TLS != nil:
		return "SSL"
	case f.Mechanism != "":
		return "SASL_PLAINTEXT"
	}
	return "PLAINTEXT"
}

// lines collects lines. It leaves out those without a value.
type lines struct{ strings.Builder }

func (l *lines) add(format, value string) {
	if value != "" {
		fmt.Fprintf(l, format+"\n", value)
	}
}

func printJava(f *File) string {
	var l lines
	l.add("bootstrap.servers=%s", f.Bootstrap)
	l.add("security.protocol=%s", f.protocol())
	l.add("sasl.mechanism=%s", f.Mechanism)
	if f.Mechanism != "" {
		class := "scram.ScramLoginModule"
		if f.Mechanism == Plain {
			class = "plain.PlainLoginModule"
		}
		login := fmt.Sprintf(`org.apache.kafka.common.security.%s required username="%s" password="%s";`, class,
			inJAAS(f.User), inJAAS(f.Password))
		l.add("sasl.jaas.config=%s", login)
	}
	if f.CA != "" {
		l.add("ssl.truststore.type=%s", "PEM")
		l.add("ssl.truststore.location=%s", escape(f.CA))
	}
	return l.String()
}

// inJAAS returns text as it stands between the quotes of an option of sasl.jaas.config.
func inJAAS(text string) string {
	return escape(strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text))
}

// escape returns text as a value in the properties of Java, which reads them as Latin-1.
func escape(text string) string {
	var out strings.Builder
	for _, u := range utf16.Encode([]rune(text)) {
		switch {
		case u == '\\':
			out.WriteString(`\\`)
		case u < ' ' || u > '~':
			fmt.Fprintf(&out, `\u%04x`, u)
		default:
			out.WriteByte(byte(u))
		}
	}
	return out.String()
}

func printLibrdkafka(f *File) string {
	var l lines
	l.add("bootstrap.servers=%s", f.Bootstrap)
	l.add("security.protocol=%s", f.protocol())
	l.add("sasl.mechanism=%s", f.Mechanism)
	l.add("sasl.username=%s", f.User)
	l.add("sasl.password=%s", f.Password)
	l.add("ssl.ca.location=%s", f.CA)
	return l.String()
}

// quoted returns text as a string in Go, Python and JavaScript.
func quoted(text string) string {
	b, _ := json.Marshal(text) // a string never fails
	return string(b)
}

// quotedList returns the addresses as strings, separated by commas.
func (f *File) quotedList() string {
	var all []string
	for addr := range strings.SplitSeq(f.Bootstrap, ",") {
		all = append(all, quoted(addr))
	}
	return strings.Join(all, ", ")
}

func printGo(f *File) string {
	var l lines
	l.add("%s", "// github.com/twmb/franz-go: pkg/kgo and pkg/sasl/scram")
	if f.CA != "" {
		l.add("pem, err := os.ReadFile(%s)", quoted(f.CA))
		l.add("%s", "if err != nil {\n\treturn err\n}\npool := x509.NewCertPool()\npool.AppendCertsFromPEM(pem)")
	}
	l.add("%s", "client, err := kgo.NewClient(")
	l.add("\tkgo.SeedBrokers(%s),", f.quotedList())
	switch {
	case f.CA != "":
		l.add("\t%s", "kgo.DialTLSConfig(&tls.Config{RootCAs: pool}),")
	case f.TLS != nil:
		l.add("\t%s", "kgo.DialTLS(),")
	}
	if f.Mechanism != "" {
		auth := fmt.Sprintf("scram.Auth{User: %s, Pass: %s}.As%sMechanism()", quoted(f.User), quoted(f.Password),
			map[string]string{ScramSHA256: "Sha256", ScramSHA512: "Sha512"}[f.Mechanism])
		l.add("\tkgo.SASL(%s),", auth)
	}
	l.add("%s", ")")
	return l.String()
}

func printPython(f *File) string {
	var l lines
	l.add("%s", "# kafka-python: KafkaProducer(**settings), KafkaConsumer(\"topic\", **settings)")
	l.add("%s", "settings = dict(")
	l.add("    bootstrap_servers=[%s],", f.quotedList())
	l.add("    security_protocol=%s,", quoted(f.protocol()))
	if f.Mechanism != "" {
		l.add("    sasl_mechanism=%s,", quoted(f.Mechanism))
		l.add("    sasl_plain_username=%s,", quoted(f.User))
		l.add("    sasl_plain_password=%s,", quoted(f.Password))
	}
	if f.CA != "" {
		l.add("    ssl_cafile=%s,", quoted(f.CA))
	}
	l.add("%s", ")")
	return l.String()
}

func printJS(f *File) string {
	var l lines
	l.add("%s", "// kafkajs")
	l.add("%s", `const { Kafka } = require("kafkajs")`)
	l.add("%s", "const kafka = new Kafka({")
	l.add("  brokers: [%s],", f.quotedList())
	switch {
	case f.CA != "":
		l.add(`  ssl: { ca: [require("fs").readFileSync(%s)] },`, quoted(f.CA))
	case f.TLS != nil:
		l.add("  %s", "ssl: true,")
	}
	if f.Mechanism != "" {
		l.add("  sasl: { mechanism: %s,", quoted(strings.ToLower(f.Mechanism))+", username: "+quoted(f.User)+
			", password: "+quoted(f.Password)+" }")
	}
	l.add("%s", "})")
	return l.String()
}
