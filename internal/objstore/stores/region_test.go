package stores

import (
	"net/url"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"chronik/internal/base/testkit"
)

// TestRegion: the URL names the region, or the environment, or the endpoint.
func TestRegion(t *testing.T) {
	for url, want := range map[string]string{
		"s3://bkt":                             "us-east-1",
		"s3://bkt?endpoint=http://127.0.0.1:1": "us-east-1",
		"s3://bkt?endpoint=https://s3.eu-west-1.amazonaws.com":                     "eu-west-1",
		"s3://bkt?endpoint=https://s3.eu-west-1.amazonaws.com&region=eu-central-1": "eu-central-1",
	} {
		b, err := Open(url, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := b.(*s3Bucket).region; got != want {
			t.Errorf("%s: region %s, want %s", url, got, want)
		}
	}
	t.Setenv("AWS_REGION", "sa-east-1")
	if b, err := Open("s3://bkt?endpoint=https://s3.eu-west-1.amazonaws.com", Options{}); err != nil ||
		b.(*s3Bucket).region != "sa-east-1" {
		t.Errorf("%v, %v", b, err)
	}
}

// TestEndpointAndRegionInTheEnvironment sends no request.
func TestEndpointAndRegionInTheEnvironment(t *testing.T) {
	const all, ofS3 = "AWS_ENDPOINT_URL=http://127.0.0.1:1 ", "AWS_ENDPOINT_URL_S3=http://127.0.0.1:2 "
	for _, c := range []struct{ query, env, want string }{
		{"", all, "127.0.0.1:1 us-east-1"},
		{"", all + ofS3, "127.0.0.1:2 us-east-1"},
		{"endpoint=http://127.0.0.1:3", all + ofS3, "127.0.0.1:3 us-east-1"},
		{"", all + "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true", "s3.amazonaws.com us-east-1"},
		{"", all + "AWS_DEFAULT_REGION=a", "127.0.0.1:1 a"},
		{"", all + "AWS_DEFAULT_REGION=a AWS_REGION=b", "127.0.0.1:1 b"},
		{"endpoint=https://s3.eu-west-1.amazonaws.com", "AWS_DEFAULT_REGION=a", "s3.eu-west-1.amazonaws.com eu-west-1"},
	} {
		t.Run("", func(t *testing.T) {
			for variable := range strings.FieldsSeq(c.env) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, value)
			}
			s := testkit.Must(Open("s3://bkt?"+c.query, Options{})).(*s3Bucket)
			if got := s.core.EndpointURL().Host + " " + s.region; got != c.want {
				t.Errorf("%+v: %s", c, got)
			}
		})
	}
}

// TestStyle only compares names. It sends no request.
func TestStyle(t *testing.T) {
	for _, tc := range []struct {
		style, host string
		want        minio.BucketLookupType
	}{
		{"", "s3.amazonaws.com", minio.BucketLookupAuto},
		{"", "s3.example.com", minio.BucketLookupPath},
		{"", "s3-fips.us-east-1.amazonaws.com", minio.BucketLookupDNS},
		{"host", "s3.example.com", minio.BucketLookupDNS},
		{"path", "s3.amazonaws.com", minio.BucketLookupPath},
	} {
		if got, err := lookupOf(tc.style, &url.URL{Scheme: "https", Host: tc.host}); err != nil || got != tc.want {
			t.Errorf("%+v: %v, %v", tc, got, err)
		}
	}
}
