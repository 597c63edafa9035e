package peers

import (
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/harness/apache"
)

func needJava(t *testing.T) {
	t.Helper()
	if os.Getenv("CHRONIK_TEST_KAFKA") == "" {
		t.Skip("needs java and mvn: make txn-peers")
	}
}

// startKafka starts one node of Apache Kafka with a topic.
func startKafka(t *testing.T) (addr string) {
	t.Helper()
	addr = startKafkaWith(t, apache.Options{})
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	must(t, err)
	defer cl.Close()
	_, err = kadm.NewClient(cl).CreateTopic(t.Context(), 2, 1, nil, topic)
	must(t, err)
	return addr
}

// startKafkaWith starts one node of the newest Apache Kafka, and returns its address for clients.
func startKafkaWith(t *testing.T, o apache.Options) (addr string) {
	t.Helper()
	needJava(t)
	o.Nodes = 1
	return apache.Start(t, o).Addr(1)
}

// TestKafkaAnswers compares the kept answers with those of a running Apache Kafka.
func TestKafkaAnswers(t *testing.T) {
	got := format(askAll(t, startKafka(t)))
	if os.Getenv("CHRONIK_TEST_UPDATE") != "" {
		must(t, os.WriteFile(kept, []byte(got), 0o644))
		return
	}
	want, err := os.ReadFile(kept)
	must(t, err)
	if got != string(want) {
		t.Errorf("Kafka's answers differ from %s; CHRONIK_TEST_UPDATE=1 writes them:\n%s", kept, got)
	}
}
