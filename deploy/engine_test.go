//go:build long && integration && linux

package deploy

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

// desktopGroup is the group of the user's commands. A rule of the firewall keeps it from the containers' addresses, so
// that it reaches only published ports, as with Docker Desktop.
const desktopGroup = 4242

// dockerHost is the host of test/tools/engines/docker.sh. Its tests use fixed ports, and so run one after the other.
type dockerHost struct {
	*testing.T
	// dir has a static program, and the files of the images.
	dir string
	// image is the name that the manual and the Compose files use.
	image string
}

func newDockerHost(t *testing.T) dockerHost {
	t.Helper()
	if os.Getenv("CHRONIK_TEST_DOCKER") == "" {
		t.Skip("run 'make docker'")
	}
	h := dockerHost{T: t, dir: t.TempDir()}

	// A build without cgo would compile most packages again.
	h.sh(`go build -buildvcs=false -ldflags '-s -w -linkmode external -extldflags -static' -o "$1" ./cmd/chronik`, h.dir)
	h.image = "chronik:" + strings.Fields(h.sh("chronik version"))[1]

	rule := []string{"OUTPUT", "-m", "owner", "--gid-owner", strconv.Itoa(desktopGroup), "-d", "172.16.0.0/12", "-j", "REJECT"}
	command(t, "iptables", append([]string{"-A"}, rule...)...)
	t.Cleanup(func() { command(t, "iptables", append([]string{"-D"}, rule...)...) })
	return h
}

// run runs a subtest, and removes its containers and volumes afterwards.
func (h dockerHost) run(name string, test func(dockerHost)) {
	h.Run(name, func(t *testing.T) {
		h.T = t
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(h.sh(`for id in $(docker ps -aq); do docker ps -af id=$id; docker logs -n 30 $id 2>&1; done`))
			}
			h.sh(`docker ps -aq | xargs -r docker rm -f && docker volume prune -f && docker network prune -f`)
		})
		test(h)
	})
}

// try runs a script as the user, in the root of the checkout. The output of errors is only a part of the error.
func (h dockerHost) try(script string, args ...string) (string, error) {
	var out, errs bytes.Buffer
	cmd := exec.Command("bash", append([]string{"-euo", "pipefail", "-c", script, "bash"}, args...)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = "..", &out, &errs
	cmd.Env = append(os.Environ(), "PATH="+h.dir+":"+os.Getenv("PATH"), "IMAGE="+h.image)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Gid: desktopGroup}}
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("%s %q: %w\n%s%s", script, args, err, &out, &errs)
	}
	return out.String(), nil
}

func (h dockerHost) sh(script string, args ...string) string {
	h.Helper()
	out, err := h.try(script, args...)
	testkit.NoErr(h, err)
	return strings.TrimSpace(out)
}

// shows runs a script whose output must have all parts.
func (h dockerHost) shows(script string, parts ...string) {
	h.Helper()
	out := h.sh(script)
	for _, part := range parts {
		if !strings.Contains(out, part) {
			h.Errorf("%s: no %q in:\n%s", script, part, out)
		}
	}
}

// refuses runs a script in which chronik must fail. It returns the error and its hint.
func (h dockerHost) refuses(script string) string {
	h.Helper()
	_, err := h.try(script)
	_, message, failed := strings.Cut(fmt.Sprint(err), "chronik: error: ")
	if !failed {
		h.Fatalf("%s: want an error of chronik, got %v", script, err)
	}
	return message
}

// await repeats a script until it succeeds.
func (h dockerHost) await(script string, args ...string) {
	h.Helper()
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		_, err := h.try(script, args...)
		if err == nil {
			return
		}
		if time.Since(began) > 2*time.Minute {
			h.Fatal(err)
		}
	}
}

// block returns the nth block of commands below a heading of the manual, where the first is 1.
func (h dockerHost) block(page, heading string, n int) string {
	h.Helper()
	_, section, _ := strings.Cut(string(testkit.Must(os.ReadFile("../docs/"+page))), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1)
	if len(blocks) < n {
		h.Fatalf("%s has no block %d below %q", page, n, heading)
	}
	return blocks[n-1][1]
}

// writeImage runs deploy/image for the static program. flags come last.
func (h dockerHost) writeImage(out string, flags ...string) {
	h.Helper()
	h.sh(`go run -C deploy/image . -arch "$1" -binary "$2/chronik" -notices ../../LICENSE -version "${IMAGE#*:}" \
		-out "$2/$3" "${@:4}"`, append([]string{runtime.GOARCH, h.dir, out}, flags...)...)
}

// describeImage returns the settings of an image, and the names, modes and owners of its files. It leaves out the label
// with the version, and StartInterval, which the Dockerfile lacks because Docker before 25 would refuse it.
func (h dockerHost) describeImage() string {
	h.Helper()
	var settings map[string]any
	testkit.NoErr(h, json.Unmarshal([]byte(h.sh(`docker image inspect -f '{{json .Config}}' $IMAGE`)), &settings))
	delete(settings["Labels"].(map[string]any), "org.opencontainers.image.version")
	delete(settings["Healthcheck"].(map[string]any), "StartInterval")

	// The builder adds these.
	settings["Env"] = slices.DeleteFunc(settings["Env"].([]any), func(v any) bool {
		return strings.HasPrefix(v.(string), "PATH=")
	})
	for _, name := range []string{"Image", "ArgsEscaped", "WorkingDir"} {
		delete(settings, name)
	}

	files := h.sh(`id=$(docker create $IMAGE)
		docker export $id | tar -tv --numeric-owner | awk '{print $6, $1, $2}' | sort
		docker rm -v $id >/dev/null`)
	return string(testkit.Must(json.MarshalIndent(settings, "", " "))) + "\n" + files
}

// buildFromCheckout runs the manual's 'docker build' with further flags. Its base image has the programs of this
// machine, and gets the Go modules from this machine's cache.
func (h dockerHost) buildFromCheckout(flags string) {
	h.Helper()
	l := testkit.Must(net.Listen("tcp", os.Getenv("NODE_IP")+":0"))
	modules := http.Server{
		Handler:           http.FileServer(http.Dir(filepath.Join(h.sh("go env GOMODCACHE"), "cache/download"))),
		ReadHeaderTimeout: time.Minute,
	}
	go func() { _ = modules.Serve(l) }() // until Close
	defer func() { _ = modules.Close() }()

	h.sh(`mkdir -p "$1"/{bin,tmp}
		cp -RL "$(go env GOROOT)" "$1/go"
		for name in sh bash awk cat cut dirname find grep mkdir sort tar xargs; do
			cp "$(type -P $name)" "$1/bin/"
			ldd "$1/bin/$name" | grep -o '/[^ ]*' | xargs cp --parents -L -t "$1"
		done
		tar -c -C "$1" . | docker import -c "ENV PATH=/go/bin:/bin HOME=/tmp GOPROXY=http://$2" - base:local`,
		h.TempDir(), l.Addr().String())

	build := h.block("start/install.md", "Build the image", 1)
	h.sh(strings.Replace(build, "docker build", "docker build --build-arg BASE=base:local "+flags, 1))
}
