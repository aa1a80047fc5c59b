# The inbox behind Google Cloud's API Gateway.
#   gcloud api-gateway api-configs create cdc-relay --api=cdc-relay --openapi-spec=api-gateway.yaml \
#     --backend-auth-service-account=cdc-relay-gateway@PROJECT.iam.gserviceaccount.com
# Replace SERVICE_URL by the address of the Cloud Run service.
# The gateway moves a partner's Authorization header to X-Forwarded-Authorization, which the inbox reads too.
swagger: "2.0"
info:
  title: cdc-relay inbox
  version: 1.0.0
schemes: [ https ]
x-google-backend:
  address: https://SERVICE_URL
  path_translation: APPEND_PATH_TO_ADDRESS
  deadline: 10.0
paths:
  /webhooks/{partner}:
    post:
      operationId: receive
      summary: Receive a webhook
      parameters:
        - { name: partner, in: path, required: true, type: string }
      responses:
        "200": { description: Stored }
        "401": { description: The signature does not verify }
        "503": { description: Not stored; to be sent again }
    get:
      operationId: challenge
      summary: Answer a partner that asks whether the endpoint is theirs
      parameters:
        - { name: partner, in: path, required: true, type: string }
      responses:
        "200": { description: The answer that the partner wants }
    head:
      operationId: probe
      summary: Answer a partner that checks the URL
      parameters:
        - { name: partner, in: path, required: true, type: string }
      responses:
        "200": { description: The endpoint accepts webhooks }
    options:
      operationId: validate
      summary: Answer the handshake of CloudEvents
      parameters:
        - { name: partner, in: path, required: true, type: string }
      responses:
        "200": { description: The endpoint accepts webhooks }
  # For a partner with tenant_secrets.
  /webhooks/{partner}/{tenant}:
    post:
      operationId: receiveForTenant
      summary: Receive a webhook
      parameters:
        - { name: partner, in: path, required: true, type: string }
        - { name: tenant, in: path, required: true, type: string }
      responses:
        "200": { description: Stored }
        "401": { description: The signature does not verify }
        "503": { description: Not stored; to be sent again }
    get:
      operationId: challengeForTenant
      summary: Answer a partner that asks whether the endpoint is theirs
      parameters:
        - { name: partner, in: path, required: true, type: string }
        - { name: tenant, in: path, required: true, type: string }
      responses:
        "200": { description: The answer that the partner wants }
    head:
      operationId: probeForTenant
      summary: Answer a partner that checks the URL
      parameters:
        - { name: partner, in: path, required: true, type: string }
        - { name: tenant, in: path, required: true, type: string }
      responses:
        "200": { description: The endpoint accepts webhooks }
    options:
      operationId: validateForTenant
      summary: Answer the handshake of CloudEvents
      parameters:
        - { name: partner, in: path, required: true, type: string }
        - { name: tenant, in: path, required: true, type: string }
      responses:
        "200": { description: The endpoint accepts webhooks }
