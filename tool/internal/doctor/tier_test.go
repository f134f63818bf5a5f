package doctor

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/config"
)

func TestTier(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/empty/":
			fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
		case "/endless/":
			fmt.Fprintf(w, "<ListBucketResult><Contents><Key>%sx</Key></Contents><IsTruncated>true</IsTruncated>"+
				"<NextContinuationToken>next</NextContinuationToken></ListBucketResult>", r.FormValue("prefix"))
		default:
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, "<Error><Code>NoSuchBucket</Code><Message>no such bucket</Message></Error>")
		}
	}))
	defer s.Close()
	require.Empty(t, tier(t.Context(), config.NewBrokerSet()))
	for bucket, want := range map[string]string{
		"empty":   "ok tier bucket empty can be listed",
		"endless": "ok tier bucket endless can be listed",
		"missing": "warn tier list bucket missing: no such bucket",
		"?":       "warn tier objectStoreBucket=?",
	} {
		set := config.NewBrokerSet()
		for key, value := range map[string]string{"messageStorePlugIn": config.TieredPlugIn, "objectStoreEndpoint": s.URL,
			"objectStoreBucket": bucket, "objectStoreRegion": "r", "objectStoreAccessKey": "a", "objectStoreSecretKey": "s"} {
			set.Override(key, value)
		}
		require.Contains(t, fmt.Sprint(tier(t.Context(), set)), want)
	}
}
