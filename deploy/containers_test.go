//go:build long && integration && linux

package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

const (
	deployGuide = "operate/deploy.md"
	// composeThree begins a command for the Compose file with three nodes.
	composeThree = "docker compose -f deploy/compose-cluster.yaml "
	// foundThree is the first start of that cluster.
	foundThree = composeThree + "up -d; " + composeThree + "exec -T chronik-1 /chronik cluster init; " + composeThree + "up --wait"
)

// TestDocker runs the manual's steps in a real engine. To compile the program in a container takes minutes, so a file
// takes the place of the Dockerfile's first stage.
func TestDocker(t *testing.T) {
	h := newDockerHost(t)
	release := h.loadRelease()

	h.writeImage("files.tar", "-files")
	dockerfile := string(testkit.Must(os.ReadFile("../Dockerfile")))
	dockerfile = "FROM scratch AS build\nADD files.tar /image/" + dockerfile[strings.LastIndex(dockerfile, "\nFROM "):]
	h.sh(`mkdir "$1/context" && cd "$1/context" && mv ../files.tar . && echo "$2" >Dockerfile
		docker build -t chronik -t $IMAGE .`, h.dir, dockerfile)
	h.compareWith(release)

	h.run("no flags", withoutFlags)
	h.run("manual", containerOfTheManual)
	h.run("dev", devInAContainer)
	h.run("secure dev", secureDevInAContainer)
	h.run("users", otherUsers)
	h.run("hints", followHints)
	h.run("random ports", randomPorts)
	h.run("TLS and logins", securedNode)
	h.run("Compose with one node", composeOneNode)
	h.run("Compose with three nodes", composeThreeNodes)
}

// TestFull_Dockerfile runs the whole Dockerfile.
func TestFull_Dockerfile(t *testing.T) {
	testkit.Full(t)
	h := newDockerHost(t)
	release := h.loadRelease()
	h.buildFromCheckout("")
	h.compareWith(release)
	h.shows(`docker cp "$(docker create $IMAGE):/NOTICES.txt" - | tar -xO`, "github.com/twmb/franz-go", "Go's runtime")

	h.run("no flags", withoutFlags)
	h.run("dev", devInAContainer)
	h.run("users", otherUsers)
	h.run("Compose with three nodes", composeThreeNodes)
}

// loadRelease loads the image as a release has it, and returns its description.
func (h dockerHost) loadRelease() string {
	h.Helper()
	h.sh(`mkdir "$1/dist"`, h.dir)
	h.writeImage("dist/" + strings.Replace(h.image, ":", "-", 1) + "-image.tar")
	h.sh(`cd "$1"; `+h.block("start/install.md", "Build the image", 2), h.dir)
	return h.describeImage()
}

func (h dockerHost) compareWith(release string) {
	h.Helper()
	if built := h.describeImage(); built != release {
		h.Errorf("the Dockerfile gives:\n%s\n\ndeploy/image gives:\n%s", built, release)
	}
}

// awaitReady waits for the node of the container that is named chronik.
func (h dockerHost) awaitReady() {
	h.Helper()
	h.sh("docker exec chronik /chronik ready --wait 1m")
}

// awaitHealth waits until the engine reports this state of a container's health check.
func (h dockerHost) awaitHealth(container, state string) {
	h.Helper()
	h.await(`[ "$(docker inspect -f '{{.State.Health.Status}}' "$1")" = "$2" ]`, container, state)
}

func (h dockerHost) addressOf(container string) string {
	h.Helper()
	return h.sh(`docker inspect -f '{{.NetworkSettings.IPAddress}}' "$1"`, container)
}

// roundTrip writes a record with kcat on the host, and reads it again in a group.
func (h dockerHost) roundTrip(bootstrap, value string) {
	h.Helper()
	h.shows(fmt.Sprintf(`echo '%s' | timeout 60 kcat -P -b %s -t orders
		timeout 60 kcat -b %[2]s -G 'for %[1]s' -o beginning -e -X fetch.wait.max.ms=10 orders`, value, bootstrap), value)
}

// readInOtherContainer expects a record in the topic orders. flags are those of 'docker run'.
func (h dockerHost) readInOtherContainer(flags, bootstrap, value string) {
	h.Helper()
	h.shows("timeout 60 docker run --rm "+flags+" $IMAGE consume orders --from-beginning --exit-at-end -b "+bootstrap, value)
}

// checkHTTP registers a schema, and asks for the web console and for a list that only its own pages may read.
func (h dockerHost) checkHTTP(registry, admin string) {
	h.Helper()
	const curl = "curl -sSfL -m 60 -A Mozilla/5.0 -H 'Content-Type: application/json' "
	h.shows(curl+registry+`/subjects/orders-value/versions -d '{"schema":"\"string\""}'`, `"id":1`)
	h.shows(curl+admin, "<html")
	h.shows(curl+admin+"/v1/topics", "orders")
}

// stop stops the container that is named chronik, which must end without an error.
func (h dockerHost) stop() {
	h.Helper()
	h.shows(`docker stop -t 60 chronik; docker inspect -f 'code {{.State.ExitCode}}' chronik`, "code 0")
}

func withoutFlags(h dockerHost) {
	h.sh("docker run -d --name chronik -p 9092:9092 chronik")
	h.awaitReady()
	own := h.addressOf("chronik")
	if _, err := h.try(`: <>"/dev/tcp/$1/9092"`, own); err == nil {
		h.Fatal("the host reaches the address of the container")
	}

	h.roundTrip("localhost:9092", "from the host")
	h.readInOtherContainer("", own+":9092", "from the host")
	h.shows("docker exec chronik /chronik consume orders --from-beginning --exit-at-end", "from the host")
	h.awaitHealth("chronik", "healthy")

	// An address that the user has given is for all clients, even if it is the guessed one.
	h.sh("docker exec chronik /chronik advertise " + own + ":9092")
	h.shows("kcat -L -b 127.0.0.1:9092", "broker 1 at "+own+":9092")
}

func containerOfTheManual(h dockerHost) {
	start := h.block(deployGuide, "Run a container", 1)
	h.shows(start, "hello")
	h.roundTrip("127.0.0.1:9092", "first run")
	h.checkHTTP("127.0.0.1:8081", "127.0.0.1:9292")
	h.shows("chronik status; chronik schema list", "healthy: 1 node", "orders-value")
	h.stop()
	h.shows("docker run --rm --volumes-from chronik $IMAGE config check --try", "ok")

	// Another container takes the address, so the new one has the volume and another address.
	h.sh("docker rm chronik; docker run -d $IMAGE")
	h.shows(start, "hello\nhello")
	h.shows("chronik consume orders --from-beginning --exit-at-end", "first run")
}

func devInAContainer(h dockerHost) {
	h.sh(h.block(deployGuide, "Three nodes in one container", 1))
	h.await("docker logs chronik | grep Ctrl-C")
	h.shows("docker logs chronik", "-p 127.0.0.1:9092-9094:9092-9094", "| docker exec -i CONTAINER /chronik produce")
	h.sh("chronik topic create orders --partitions 3")
	h.roundTrip("127.0.0.1:9092", "from the host")
	h.readInOtherContainer("", h.addressOf("chronik")+":9093", "from the host")
	h.checkHTTP("127.0.0.1:8083", "127.0.0.1:9294")

	// The console reaches the leaders on other nodes, although its user comes through a published port.
	for _, port := range []string{"9292", "9293", "9294"} {
		h.shows("curl -sSf -m 60 127.0.0.1:"+port+"/v1/topics/orders/records", `"offset":0`)
	}

	h.sh(h.block(deployGuide, "Three nodes in one container", 2))
	h.shows("chronik health --wait 1m", "healthy: 3 nodes")
	h.awaitHealth("chronik", "healthy")
	h.stop()

	h.sh("docker rm chronik; docker run -d --name chronik -p 9092:9092 chronik dev --nodes 1")
	h.awaitReady()
	h.shows("echo alone | chronik produce orders; chronik consume orders --from-beginning --exit-at-end", "alone")
}

// secureDevInAContainer follows the steps that the command prints.
func secureDevInAContainer(h dockerHost) {
	h.sh("docker run -d --name chronik -p 127.0.0.1:9092-9094:9092-9094 $IMAGE dev --secure")
	h.await("docker logs chronik | grep Ctrl-C")
	h.sh(`cd "$1"; eval "$(docker logs chronik | grep -oE 'docker (exec|cp) .*' | sed s/CONTAINER/chronik/)"`, h.dir)
	h.shows("cd "+h.dir+"/secure; sed -i s,/data/dev/secure/,, admin.properties; chronik topic list --client admin.properties", "orders")
}

func otherUsers(h dockerHost) {
	for _, flags := range []string{"--tmpfs /data --read-only --cap-drop ALL", "--user 1000 -v new:/data"} {
		h.sh("docker run -d --name chronik -p 9092:9092 " + flags + " $IMAGE")
		h.awaitReady()
		h.shows("echo hello | chronik produce orders; chronik consume orders --from-beginning --exit-at-end", "hello")
		h.sh("docker rm -f chronik")
	}
}

// followHints does what the errors advise.
func followHints(h dockerHost) {
	data := h.TempDir()
	run := func(flags string) string {
		return "docker run --name chronik -v " + data + ":/data " + flags + " $IMAGE"
	}
	testkit.Golden(h, "a directory of root", h.refuses(run("--rm")))

	h.sh("chown -R 65532 " + data + "; " + run("-d"))
	h.awaitReady()
	h.sh("docker rm -f chronik")
	testkit.Golden(h, "the files of another user", h.refuses(run("--rm --user 1000")))

	h.sh(run("-d --user 65532 -p 127.0.0.1:9092:9092 -e CHRONIK_KAFKA_ADVERTISED=127.0.0.1:9092"))
	h.awaitReady()
	testkit.Golden(h, "status without the admin port", h.refuses("chronik status"))
	h.shows("docker exec chronik /chronik status", "healthy: 1 node")
	testkit.Golden(h, "a fixed address", h.refuses("docker exec chronik /chronik advertise 127.0.0.1:1"))
}

// randomPorts runs the recipe for tests, and repeats it after a restart, which changes the ports.
func randomPorts(h dockerHost) {
	recipe := h.block("reference/platforms.md", "A container for tests", 1)
	h.shows(strings.Replace(recipe, "run -d", "run -d --name chronik -e KAFKA_NODE_ID=secret", 1), "broker 1 at 127.0.0.1:")
	for _, wrong := range []string{"''", "32768", "localhost:0", "0.0.0.0:0"} {
		testkit.Golden(h, wrong, h.refuses("docker exec chronik /chronik advertise "+wrong))
	}

	h.sh(`docker restart chronik
		docker exec chronik /chronik advertise $(docker port chronik 9092) --admin $(docker port chronik 9292)
		echo 'topics: {orders: {}}' | docker exec -i chronik /chronik apply -f -`)
	kafka, admin := h.sh("docker port chronik 9092"), h.sh("docker port chronik 9292")
	h.roundTrip(kafka, "after the restart")
	h.checkHTTP(h.sh("docker port chronik 8081"), admin)
	for _, status := range []string{"chronik status -b " + kafka, "docker exec chronik /chronik status"} {
		h.shows(status, "healthy: 1 node", "KAFKA_NODE_ID", kafka)
	}

	// The admin port has no route that changes the address.
	h.shows("curl -s -m 60 -X POST -w '%{http_code}' '"+admin+"/advertise?kafka=127.0.0.1:1'", "404")
}

// securedNode runs the health check for a node with TLS and logins, whose ports or directory only its flags name.
func securedNode(h dockerHost) {
	const run = "docker run -v secured:/data -e CHRONIK_KAFKA_ADVERTISED=127.0.0.1 "
	h.sh(run + "--rm $IMAGE cert ca --out /data/ca; " + run + "--rm $IMAGE cert node --ca /data/ca --out /data/tls")

	const start = run + `-d --name chronik -e CHRONIK_NODE_DATA_DIR=/data/named $IMAGE start --set kafka.security=sasl_ssl \
		--set raft.tls=required --set admin.security=users --set tls.cert=/data/tls/node.crt \
		--set tls.key=/data/tls/node.key --set tls.ca=/data/tls/ca.crt `
	for dir, flags := range map[string]string{
		"/data/other": "--data-dir /data/other", "/data/named": "--kafka-addr :7000 --admin-addr :7001",
	} {
		h.sh(start + flags)
		h.shows("docker exec chronik /chronik cluster init --local "+dir, "founded cluster")
		h.awaitReady()
		h.sh("docker rm -f chronik")
	}

	// A data directory below the volume is closed to other users.
	h.shows(`stat -c %a "$(docker volume inspect -f '{{.Mountpoint}}' secured)/named"`, "700")
}

func composeOneNode(h dockerHost) {
	h.sh(h.block(deployGuide, "Docker Compose", 1))
	h.checkCompose("chronik", "127.0.0.1:9092", "chronik:19092")
	h.checkHTTP("127.0.0.1:8081", "127.0.0.1:9292")

	// Without its volume, the node founds no second cluster.
	const compose = "docker compose -f deploy/compose.yaml "
	h.sh(compose + "down --volumes --timeout 0; " + compose + "up -d")
	h.await(compose + "logs | grep 'chronik cluster init'")
}

// composeThreeNodes also checks that a node is healthy exactly while it has a majority.
func composeThreeNodes(h dockerHost) {
	h.sh(foundThree)
	h.checkCompose("chronik-cluster", "127.0.0.1:9093", "chronik-3:19092")
	for _, at := range [][2]string{{"8081", "9292"}, {"8082", "9293"}, {"8083", "9294"}} {
		h.checkHTTP("127.0.0.1:"+at[0], "127.0.0.1:"+at[1])
	}

	// Node 2 loses its volume.
	h.sh(composeThree + "rm --stop --force chronik-2; docker volume rm chronik-cluster_data-2; " + composeThree + "up --wait")
	h.shows("chronik health --wait 2m", "healthy: 3 nodes")

	const all = " -b 127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094"
	h.sh(composeThree + "stop chronik-1")
	h.shows("chronik consume orders --from-beginning --exit-at-end"+all, "from the host")
	h.shows("chronik schema list"+all, "orders-value")
	h.sh(composeThree + "exec -T chronik-2 /chronik ready")

	h.sh(composeThree + "kill chronik-3")
	h.awaitHealth(h.sh(composeThree+"ps -q chronik-2"), "unhealthy")
	h.sh(composeThree + "down --volumes --timeout 0")
}

// checkCompose uses the cluster from the host and from another service. 'chronik verify' needs the admin port of each
// node.
func (h dockerHost) checkCompose(project, fromHost, fromService string) {
	h.Helper()
	h.shows(`docker ps --format '{{.Ports}}' | tr , '\n' | grep -e '->' | grep -vc 127.0.0.1: || true`, "0")
	h.sh("chronik topic create orders --partitions 3 -b " + fromHost)
	h.roundTrip(fromHost, "from the host")

	network := "--network " + project + "_default"
	h.readInOtherContainer(network, fromService, "from the host")
	for _, args := range []string{"health --wait 1m", "verify orders"} {
		out := h.sh("chronik " + args + " -b " + fromHost + "; docker run --rm " + network + " $IMAGE " + args + " -b " + fromService)
		if strings.Contains(out, "admin address") {
			h.Errorf("chronik %s: %s", args, out)
		}
	}
}

// onQEMU changes the Compose file's nodes to the image for arm64. QEMU is their entrypoint, so that the kernel needs no
// setting for it.
const onQEMU = `x-node: &node
  image: chronik:arm64
  platform: linux/arm64
  entrypoint: [/qemu, /chronik, start]
  healthcheck: {test: [CMD, /qemu, /chronik, ready], timeout: 1m}
  volumes: ["%s:/qemu:ro"]
services: {chronik-1: *node, chronik-2: *node, chronik-3: *node}
`

// TestFull_Arm64 builds the Dockerfile for arm64. A cluster then changes its architecture twice on the same volumes.
func TestFull_Arm64(t *testing.T) {
	testkit.Full(t)
	if runtime.GOARCH != "amd64" {
		t.Skip("it is for a machine with amd64")
	}
	h := newDockerHost(t)
	t.Setenv("DOCKER_BUILDKIT", "1")
	h.buildFromCheckout("--platform linux/arm64")
	h.sh(`docker tag $IMAGE chronik:arm64; docker cp "$(docker create $IMAGE):/chronik" "$1/arm64"`, h.dir)
	h.shows(`docker image inspect -f '{{.Architecture}}' chronik:arm64`, "arm64")

	// Docker gets amd64 from the image for both architectures. containerd finds each of them.
	h.writeImage("both.tar", "-arch", "arm64", "-binary", h.dir+"/arm64", "-notices", "../../LICENSE")
	h.sh(`docker load -i "$1/both.tar"`, h.dir)
	h.shows(`export CONTAINERD_ADDRESS=/run/docker/containerd/containerd.sock
		ctr images import --all-platforms --no-unpack `+h.dir+`/both.tar; ctr images list`, "linux/amd64,linux/arm64")

	override := filepath.Join(h.dir, "qemu.yaml")
	testkit.NoErr(t, os.WriteFile(override, fmt.Appendf(nil, onQEMU, h.sh("type -P qemu-aarch64-static")), 0o644))
	h.run("the same volumes", func(h dockerHost) {
		sent := filepath.Join(h.dir, "sent")
		h.sh(foundThree)
		for round, arch := range []string{"amd64", "arm64", "amd64"} {
			h.sh(composeThree + map[string]string{"arm64": "-f " + override}[arch] + " up --wait; chronik health --wait 5m")
			h.shows(`docker ps -q | xargs docker inspect -f '{{.Image}}' | xargs docker image inspect -f '{{.Architecture}}'`,
				strings.Repeat("\n"+arch, 3)[1:])
			h.sh(`for codec in none gzip snappy lz4 zstd; do
					seq -f "$2 $codec %g" 2000 | tee -a "$1" | kcat -P -b 127.0.0.1 -t orders -z $codec -X enable.idempotence=true
				done
				chronik consume orders --from-beginning --exit-at-end | cmp - "$1"
				chronik verify orders`, sent, fmt.Sprint(round))
			h.checkHTTP("127.0.0.1:8082", "127.0.0.1:9293")
			h.sh(composeThree + "kill")
		}
	})
}
