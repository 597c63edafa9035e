//go:build integration

package broker

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/jobs"
	"chronik/internal/base/testkit"
)

func TestUnreadableOAuthKeysAreAProblem(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keys.json")
	inVirtualTime(t, 2, func(t *testing.T, c *trio) {
		c.config(2).OAuth.Keys = file
		c.Start(1, 2)
		c.serving(1, 2)
		c.explains(api.NoOAuthKeys, 10*time.Second)
		c.explains(api.JobFails, 2*time.Minute, maskSeconds)
		if c.broker(1).Source().Health(t.Context()).Healthy {
			t.Error("the cluster is healthy")
		}
		var metrics string
		testkit.NoErr(t, c.Get(2, "/metrics", &metrics))
		if !regexp.MustCompile(`job_failing_seconds\{name="read-oauth-keys"\} [1-9]`).MatchString(metrics) {
			t.Error("the metric does not show the job")
		}
		const keys = `{"keys":[{"kty":"OKP","crv":"Ed25519","x":"WGZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmY"}]}`
		testkit.NoErr(t, os.WriteFile(file, []byte(keys), 0o600))
		c.becomesHealthy()
	})
}

func TestJobIsNotBlamedForALostMajority(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		self := c.parts(1).self
		go self.Jobs.Run(self.Life, jobs.Job{
			Name: "submit", Every: time.Second, Needs: jobs.Majority,
			Do: func(context.Context) error { return context.DeadlineExceeded },
		})
		c.explains(api.JobFails, 2*time.Minute, maskSeconds)
		c.Crash(2)
		c.Crash(3)
		time.Sleep(time.Minute)
		if failing := self.Jobs.Failing(); failing != nil {
			t.Errorf("without a majority: %v", failing)
		}
	})
}
