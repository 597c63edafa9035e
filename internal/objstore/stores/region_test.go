package stores

import (
	"net/url"
	"testing"

	"github.com/minio/minio-go/v7"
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
