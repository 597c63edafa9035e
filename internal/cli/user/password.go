package user

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/base/textfile"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
	"chronik/internal/security/clientconfig"
	"chronik/internal/security/sasl"
)

// password is a generated password, or one from a file or the keyboard. It is never in a flag, because every process on
// a machine can see the flags of the others.
type password struct {
	file       string
	text       string
	iterations int
}

func (p *password) register(c *cobra.Command) {
	c.Flags().StringVar(&p.file, "password-file", "",
		"take the password from this file instead of generating one; - is standard input")
}

// read generates the password or reads it.
func (p *password) read(c *cobra.Command) error {
	if p.file == "" {
		p.text, p.iterations = rand.Text(), sasl.GeneratedIterations
		return nil
	}
	p.iterations = sasl.TypedIterations
	var data []byte
	var err error
	switch {
	case p.file != "-":
		data, err = os.ReadFile(p.file)
	case ui.IsTerminalInput(c.InOrStdin()):
		data, err = typePassword(c.Context(), c.InOrStdin().(*os.File), c.ErrOrStderr())
	default:
		data, err = io.ReadAll(io.LimitReader(c.InOrStdin(), 64<<10))
	}
	if err != nil {
		return fmt.Errorf("read the password: %w", err)
	}
	p.text, err = plainPassword(data)
	return err
}

// plainPassword returns the only line of the text.
func plainPassword(data []byte) (string, error) {
	text, err := textfile.Decode(data)
	if err != nil {
		return "", errors.New("the password is not UTF-8")
	}
	line := strings.TrimRight(string(text), "\r\n")
	switch {
	case line == "":
		return "", errors.New("the password is empty")
	case strings.ContainsFunc(line, func(r rune) bool { return r < ' ' || r == 0x7f }):
		return "", errors.New("the password has several lines or control characters")
	case strings.TrimSpace(line) != line:
		return "", errors.New("the password begins or ends with whitespace, which many clients ignore")
	}
	return line, nil
}

// typePassword asks for a password twice, without showing it.
func typePassword(ctx context.Context, in *os.File, w io.Writer) ([]byte, error) {
	restore, err := ui.HideInput(in)
	if err != nil {
		return nil, err
	}
	defer restore()
	typed := make(chan string)
	go func() { // a read of a terminal does not end with ctx
		defer close(typed)
		lines := bufio.NewReader(in)
		for range 2 {
			line, _ := lines.ReadString('\n') // the end of the input gives an empty password
			select {
			case typed <- line:
			case <-ctx.Done():
				return
			}
		}
	}()
	var answers [2]string
	for i, question := range []string{"password: ", "again: "} {
		fmt.Fprint(w, question)
		select {
		case answers[i] = <-typed:
			fmt.Fprintln(w)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if answers[0] != answers[1] {
		return nil, errors.New("the two passwords differ")
	}
	return []byte(answers[0]), nil
}

// passwordOnly is the format for programs that read a password from a file, such as Prometheus.
const passwordOnly = "password"

func printLogin(w io.Writer, f *clientconfig.File, format string) error {
	if format != passwordOnly {
		return f.Print(w, format)
	}
	_, err := fmt.Fprintln(w, f.Password)
	return err
}

// loginOutput is the form in which a command prints a new login.
type loginOutput struct {
	format string
	file   outFile
	typed  bool // the password is known already
	ui.Result
}

func (o *loginOutput) register(c *cobra.Command) {
	c.Flags().StringVar(&o.format, "print", "", "print only the settings of a client: "+
		strings.Join(clientconfig.Formats(), ", ")+"; or password for the password alone")
	c.Flags().StringVar(&o.file.path, "out", "", "write the settings of a client to this file, which only you can "+
		"read; the default format is java. In a file of the same user, only the password changes")
	c.Flags().BoolVar(&o.file.force, "force", false, "replace the whole file of --out, whatever it contains")
	o.Result.Register(c)
}

func (o *loginOutput) check(c *cobra.Command) error {
	switch {
	case c.Flags().Changed("out") && (o.file.path == "" || o.file.path == "-"):
		return errors.New("--out needs the name of a file; --print alone writes to standard output")
	case o.file.force && o.file.path == "":
		return errors.New("--force needs --out")
	case o.format != "" && o.JSON && o.file.path == "":
		return errors.New("--print and --json exclude each other")
	case o.format != "" && o.format != passwordOnly && !slices.Contains(clientconfig.Formats(), o.format):
		return fmt.Errorf("--print %s: want one of %s, %s", o.format, strings.Join(clientconfig.Formats(), ", "),
			passwordOnly)
	}
	return nil
}

// login returns the settings for a client that logs in as the user.
func (o *loginOutput) login(
	ctx context.Context, b *connect.Bootstrap, cl *operate.Cluster, name string, p *password,
) (*clientconfig.File, error) {
	f := &clientconfig.File{Mechanism: clientconfig.ScramSHA512, User: name, Password: p.text}
	o.typed = p.file != ""
	if o.format == passwordOnly || o.format+o.file.path == "" {
		return f, nil
	}
	md, err := cl.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	var addrs []string
	for _, br := range md.Brokers {
		addrs = append(addrs, fmt.Sprintf("%s:%d", br.Host, br.Port))
	}
	f.Bootstrap = strings.Join(addrs, ",")
	if own := connect.ClientFileOf(ctx); own != nil {
		f.TLS, f.CA = own.TLS, own.CA
		f.TrustStore = own.TrustStore
	} else if b.Local != "" && len(md.Brokers) > 0 {
		err = describeListener(ctx, cl, md.Brokers[0].NodeID, f) // the nodes of a cluster have the same settings
	}
	if f.CA != "" && err == nil {
		f.CA, err = filepath.Abs(f.CA)
	}
	return f, err
}

// describeListener reads from the settings of the node on this machine where its clients log in, whether they use TLS,
// and the path of the CA.
func describeListener(ctx context.Context, cl *operate.Cluster, node int32, f *clientconfig.File) error {
	found, err := cl.Settings(ctx, node)
	if err != nil {
		return err
	}
	protocols := found["kafka.security"]
	if other, addr, ok := strings.Cut(found[operate.LoginSetting], "://"); ok && other != protocols {
		protocols = other
		f.Bootstrap = addr
	}
	if strings.Contains(protocols, "ssl") {
		f.TLS, f.CA = &tls.Config{MinVersion: tls.VersionTLS12}, found["tls.ca"]
	}
	return nil
}

// deliver makes the change that gives a user its password, and writes or prints the login. text describes the change.
func (o *loginOutput) deliver(c *cobra.Command, text string, f *clientconfig.File, change func() error) error {
	if o.file.path == "" {
		// Changing the file's mode would not help: it may be a log that another process has opened.
		if (o.format != "" || !o.typed) && ui.IsPublicFile(c.OutOrStdout()) {
			return hint.With(errors.New("nothing was changed, because the password would go to a file that all users "+
				"can read"), "--out FILE writes a file that only you can read")
		}
		if err := change(); err != nil {
			return err
		}
		return o.print(c, text, f)
	}

	if err := o.file.prepare(f, o.format); err != nil {
		return err
	}
	if err := o.file.finish(change()); err != nil {
		return err
	}
	o.noteMissingTLS(c, f)
	return o.Result.Print(c.OutOrStdout(), map[string]string{"user": f.User, "file": o.file.path},
		"%s; %s has the password%s", text, o.file.path,
		ui.Either(o.format == passwordOnly, "", " and the settings of a client"))
}

func (o *loginOutput) noteMissingTLS(c *cobra.Command, f *clientconfig.File) {
	if f.TLS == nil && o.format != passwordOnly {
		fmt.Fprintln(c.ErrOrStderr(),
			"the cluster does not use TLS for clients yet: the settings are for SASL without TLS")
	}
}

// print prints the settings in the format of --print. Without it, it prints text and the password.
func (o *loginOutput) print(c *cobra.Command, text string, f *clientconfig.File) error {
	if o.format != "" {
		fmt.Fprintf(c.ErrOrStderr(), "%s; only this output has the password\n", text)
		o.noteMissingTLS(c, f)
		return printLogin(ui.Data(c.OutOrStdout()), f, o.format)
	}
	if o.typed {
		return o.Result.Print(c.OutOrStdout(), map[string]string{"user": f.User}, "%s", text)
	}
	return o.Result.Print(c.OutOrStdout(), map[string]string{"user": f.User, "password": f.Password},
		"%s\npassword: %s (shown only now)", text, f.Password)
}
