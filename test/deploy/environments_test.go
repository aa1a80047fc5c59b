package deploy

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/resourcemanager/appcontainers/armappcontainers/v3"
	"github.com/awslabs/goformation/v7"
	"github.com/awslabs/goformation/v7/cloudformation"
	"github.com/awslabs/goformation/v7/intrinsics"
	"google.golang.org/api/run/v1"
	"sigs.k8s.io/yaml"
)

var update = flag.Bool("update", false, "write testdata/containers.json")

// These stand for the values that a user gives a template.
const (
	databaseURL       = "${DATABASE_URL}"
	destinationURL    = "${RECEIVER_URL}"
	destinationSecret = "${WEBHOOK_SECRET}"
	partnerSecret     = "${GITHUB_SECRET}"
	adminToken        = "${ON_CALL_TOKEN}"
)

// container is how a platform starts the program.
type container struct {
	Args []string          `json:"args,omitempty"`
	Env  map[string]string `json:"env"`
}

// TestContainersAreRecorded evaluates each template for a private receiver. test/e2e, which has Postgres but not the
// clouds' types, runs the program as the record says.
func TestContainersAreRecorded(t *testing.T) {
	t.Parallel()
	got, err := json.MarshalIndent(map[string]container{
		"aws":              awsContainer(t, map[string]any{}),
		"aws with inbox":   awsContainer(t, map[string]any{"PartnerSecretArn": partnerSecret}),
		"azure":            azureContainer(t, "cdc-relay.json", false),
		"azure with inbox": azureContainer(t, "cdc-relay.json", true),
		"azure job":        azureContainer(t, "drain-job.json", false),
		"gcp":              googleContainer(t, "service.yaml"),
		"gcp with inbox":   googleContainer(t, "service-inbox.yaml"),
		"gcp job":          googleContainer(t, "drain-job.yaml"),
	}, "", "  ")
	const record = "testdata/containers.json"
	if err == nil && *update {
		err = os.WriteFile(record, append(got, '\n'), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	if want, err := os.ReadFile(record); err != nil || !bytes.Equal(got, bytes.TrimSpace(want)) {
		t.Errorf("%s is outdated (%v); run this test with -update", record, err)
	}
}

// awsParser guards goformation, which writes to a global map while it parses.
var awsParser sync.Mutex

func parseAWS(text []byte, options *intrinsics.ProcessorOptions) (*cloudformation.Template, error) {
	awsParser.Lock()
	defer awsParser.Unlock()
	return goformation.ParseYAMLWithOptions(text, options)
}

func awsTemplate(t *testing.T, parameters map[string]any) *cloudformation.Template {
	t.Helper()
	// goformation would replace a resource that has a condition by the value of the condition.
	text := bytes.ReplaceAll(read(t, "aws", "cdc-relay.yaml"), []byte("    Condition: HasInbox\n"), nil)
	template, err := parseAWS(text, &intrinsics.ProcessorOptions{
		ParameterOverrides: parameters, EvaluateConditions: true,
		IntrinsicHandlerOverrides: map[string]intrinsics.IntrinsicHandler{
			"Fn::GetAtt": func(string, any, any) any { return "https://attribute.example.com" },
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return template
}

func awsContainer(t *testing.T, p map[string]any) container {
	t.Helper()
	p["DatabaseUrlSecretArn"], p["AdminTokenSecretArn"] = databaseURL, adminToken
	p["DestinationUrl"], p["DestinationSecretArn"], p["AllowPrivateNetworks"] = destinationURL, destinationSecret, "true"
	task, err := awsTemplate(t, p).GetECSTaskDefinitionWithName("Task")
	if err != nil {
		t.Fatal(err)
	}
	c := container{Env: make(map[string]string)}
	// AWS::NoValue becomes an entry without a name.
	for _, v := range task.ContainerDefinitions[0].Environment {
		if v.Name != nil {
			c.Env[*v.Name] = *v.Value
		}
	}
	for _, v := range task.ContainerDefinitions[0].Secrets {
		if v.Name != "" {
			c.Env[v.Name] = v.ValueFrom
		}
	}
	return c
}

func azureParameters(hasInbox bool) map[string]any {
	p := map[string]any{
		"environmentId": "environment", "image": "REGISTRY/cdc-relay:1", "identityId": "puller",
		"databaseUrl": databaseURL, "adminToken": adminToken,
		"destinationUrl": destinationURL, "destinationSecret": destinationSecret, "allowPrivateNetworks": true,
	}
	if hasInbox {
		p["partnerSecret"], p["apiManagementName"] = partnerSecret, "example"
	}
	return p
}

// azureContainer reads a job as an app, which has the same fields for all that matters here.
func azureContainer(t *testing.T, file string, hasInbox bool) container {
	t.Helper()
	var deployed struct {
		Resources []armappcontainers.ContainerApp
	}
	if err := json.Unmarshal(evaluateARM(t, read(t, "azure", file), azureParameters(hasInbox)), &deployed); err != nil {
		t.Fatal(err)
	}
	app := deployed.Resources[0]
	config, main := app.Properties.Configuration, app.Properties.Template.Containers[0]
	if (len(deployed.Resources) > 1) != hasInbox || (config.Ingress != nil) != hasInbox {
		t.Errorf("%s: %d resources and ingress %v; inbox: %t", file, len(deployed.Resources), config.Ingress, hasInbox)
	}
	registry := config.Registries[0]
	if *registry.Server != "REGISTRY" || app.Identity.UserAssignedIdentities[*registry.Identity] == nil {
		t.Errorf("%s can't pull its image from %s as %s", file, *registry.Server, *registry.Identity)
	}
	c, secrets := container{Env: make(map[string]string)}, make(map[string]*string)
	for _, s := range config.Secrets {
		secrets[*s.Name] = s.Value
	}
	for _, v := range main.Env {
		if v.SecretRef != nil {
			v.Value = secrets[*v.SecretRef]
		}
		c.Env[*v.Name] = *v.Value
	}
	for _, arg := range main.Args {
		c.Args = append(c.Args, *arg)
	}
	return c
}

func googleContainer(t *testing.T, file string) container {
	t.Helper()
	text := []byte(strings.NewReplacer(
		"https://billing.example.com/hooks", destinationURL, "GATEWAY_HOST", "gateway.example.com",
		`PRIVATE_NETWORKS, value: "false"`, `PRIVATE_NETWORKS, value: "true"`,
	).Replace(string(read(t, "gcp", file))))
	var main *run.Container
	var job run.Job
	var service run.Service
	if err := yaml.UnmarshalStrict(text, &service); err == nil {
		main = service.Spec.Template.Spec.Containers[0]
	} else if yaml.UnmarshalStrict(text, &job) == nil {
		main = job.Spec.Template.Spec.Template.Spec.Containers[0]
	} else {
		t.Fatalf("%s: %v", file, err)
	}
	secrets := map[string]string{
		"cdc-relay-database-url": databaseURL, "cdc-relay-destination-secret": destinationSecret,
		"cdc-relay-partner-secret": partnerSecret, "cdc-relay-admin-token": adminToken,
	}
	c := container{Args: main.Args, Env: make(map[string]string)}
	for _, v := range main.Env {
		if v.ValueFrom != nil {
			v.Value = secrets[v.ValueFrom.SecretKeyRef.Name]
		}
		c.Env[v.Name] = v.Value
	}
	return c
}
