package clouds_test

import (
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/iam"
	"github.com/cdc-relay/cdc-relay/test/clouds"
	"github.com/cdc-relay/cdc-relay/test/database"
)

func TestMain(m *testing.M) { os.Exit(database.Run(m)) }

func TestEachHostGetsItsOwnToken(t *testing.T) {
	issuer := clouds.NewIssuer(t, time.Hour, 0)
	d := database.New(t)
	first, second := issuer.Gate(t, iam.AWS, d.URL), issuer.Gate(t, iam.AWS, d.URL)
	direct := issuer.Gate(t, iam.AWS, d.URL)
	issuer.Setenv(t)
	first.Closed.Store(true)
	u, err := url.Parse(first.URL)
	if err != nil {
		t.Fatal(err)
	}
	login, err := iam.New(iam.AWS, "localhost")
	if err != nil {
		t.Fatal(err)
	}
	both := strings.Replace(second.URL, "@", "@"+u.Host+",", 1)
	server, err := postgres.New(postgres.Options{URL: both, ReplicationURL: direct.URL, Login: login})
	if err != nil {
		t.Fatal(err)
	}
	pool, err := server.Pool(t.Context(), postgres.PoolOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	conn, err := postgres.Connect(t.Context(), server.Replication())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	for name, gate := range map[string]*clouds.Gate{"second host": second, "replication URL": direct} {
		if accepted, rejected := gate.Logins(); accepted == 0 || rejected > 0 {
			t.Errorf("%s: %d tokens accepted, %d rejected", name, accepted, rejected)
		}
	}
}

func TestHostDecidesRegionAndCloud(t *testing.T) {
	issuer := clouds.NewIssuer(t, time.Hour, 0)
	issuer.Setenv(t)
	token := func(method, host string) (string, error) {
		login, err := iam.New(method, host)
		if err != nil {
			t.Fatal(err)
		}
		return login.Token(t.Context(), postgres.Target{Host: host, Port: 5432, User: "relay"})
	}
	for host, region := range map[string]string{
		"shop.cluster-abc.us-gov-west-1.rds.amazonaws.com": "us-gov-west-1",
		"shop.abc.rds.cn-north-1.amazonaws.com.cn":         "cn-north-1",
		"db.internal": clouds.Region,
	} {
		if got, err := token(iam.AWS, host); !strings.Contains(got, "%2F"+region+"%2Frds-db") {
			t.Errorf("%s: the token is not for %s: %v", host, region, err)
		}
	}
	t.Setenv("AWS_REGION", "")
	if _, err := token(iam.AWS, "db.internal"); err == nil || !strings.Contains(err.Error(), "AWS_REGION") {
		t.Errorf("without a region: %v", err)
	}
	got, _ := token(iam.Azure, "shop.postgres.database.usgovcloudapi.net")
	if _, err := issuer.Verify(got, "https://ossrdbms-aad.database.usgovcloudapi.net"); err != nil {
		t.Error(err)
	}
}
