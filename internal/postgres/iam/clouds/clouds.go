// Package clouds registers the logins of AWS, Azure and Google Cloud with package iam.
package clouds

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/feature/rds/auth"

	"github.com/cdc-relay/cdc-relay/internal/lib/cloud"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/iam"
)

func init() {
	iam.Register(iam.AWS, amazon)
	iam.Register(iam.Azure, azure)
	iam.Register(iam.Google, google)
}

// amazon signs a token for each connection. Signing needs no request.
// https://docs.aws.amazon.com/AmazonRDS/latest/UserGuide/UsingWithRDS.IAMDBAuth.html
func amazon(host string) *postgres.Login {
	identity := cloud.AWS(host)
	return &postgres.Login{
		Token: func(ctx context.Context, to postgres.Target) (string, error) {
			id, err := identity.Get(ctx)
			if err != nil {
				return "", err
			}
			region := cmp.Or(cloud.AWSRegion(to.Host), id.Region)
			if region == "" {
				return "", fmt.Errorf("AWS_REGION is not set, and the host %s contains no region", to.Host)
			}
			return auth.BuildAuthToken(ctx, net.JoinHostPort(to.Host, strconv.Itoa(int(to.Port))), region, to.User,
				credentials.StaticCredentialsProvider{Value: id.Credentials})
		},
		NoTokenFix: "give the process an IAM role (of its pod, task, function or instance), or set AWS_PROFILE; " +
			"set AWS_REGION unless the host is an RDS endpoint",
		RejectedFix: "enable IAM database authentication, GRANT rds_iam TO the database user, and allow the IAM role " +
			"rds-db:connect on arn:aws:rds-db:REGION:ACCOUNT:dbuser:RESOURCE_ID/USER; " +
			"the URL's host must be the RDS endpoint, not an alias",
		ReplicationFix: "set rds.iam_auth_for_replication and rds.logical_replication to 1 in the parameter group",
	}
}

func azure(host string) *postgres.Login {
	domain := "windows.net"
	for _, sovereign := range []string{"usgovcloudapi.net", "chinacloudapi.cn"} {
		if strings.HasSuffix(strings.ToLower(host), "."+sovereign) {
			domain = sovereign
		}
	}
	return &postgres.Login{
		Token: forEveryHost(cloud.Azure("https://ossrdbms-aad.database." + domain)),
		NoTokenFix: "give the process a workload or managed identity, or run az login; " +
			"set AZURE_CLIENT_ID for a user-assigned identity",
		RejectedFix: "enable Microsoft Entra authentication; as its administrator, run " +
			"SELECT pgaadauth_create_principal('NAME', false, false) in the database postgres; " +
			"the URL's user must be that name of the identity",
	}
}

// https://docs.cloud.google.com/sql/docs/postgres/iam-logins
func google(string) *postgres.Login {
	return &postgres.Login{
		Token:      forEveryHost(cloud.Google("https://www.googleapis.com/auth/sqlservice.login")),
		NoTokenFix: "attach a service account to the workload, or set GOOGLE_APPLICATION_CREDENTIALS",
		RejectedFix: "turn on the flag cloudsql.iam_authentication, add the account to the instance as an IAM user, and " +
			"grant it cloudsql.instances.login (roles/cloudsql.instanceUser); " +
			"the URL's user must be its address without .gserviceaccount.com",
	}
}

func forEveryHost(tokens *cloud.Cache[string]) func(context.Context, postgres.Target) (string, error) {
	return func(ctx context.Context, _ postgres.Target) (string, error) { return tokens.Get(ctx) }
}
