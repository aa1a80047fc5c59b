# Cases without steps run config check and destination test main.

- name: a rate with three decimals
  since: 0.2.0
  destination: |-
    secrets: [ <secret> ]
    rate_limit: 16.667
  warns: true

- name: a rate in a variable
  since: 0.2.0
  env:
    CDC_RELAY_DESTINATIONS_0_RATE_LIMIT: "16.667"
  warns: true

- name: an infinite rate
  since: 0.2.0
  destination: |-
    secrets: [ <secret> ]
    rate_limit: .inf
  warns: true

- name: a size with three decimals
  since: 0.2.0
  config: |-
    window: { bytes: 1.125GB }
  warns: true

- name: a count with a fraction
  since: 0.2.0
  config: |-
    window: { events: 2500.5 }
  warns: true

- name: a count with a point for thousands
  since: 0.2.0
  config: |-
    window: { events: 8.192 }
  steps: [ { run: config check, refused: true } ]

- name: a password with a dollar
  since: 0.2.0
  destination: |-
    secrets: [ <secret> ]
    auth: { basic: { username: u, password: "x!$AB_CD9" } }
  warns: true

- name: a password that begins with a dollar
  since: 0.2.0
  destination: |-
    secrets: [ <secret> ]
    auth: { basic: { username: u, password: "$AB_CD9" } }
  warns: true

- name: a header with a template
  since: 0.2.0
  destination: |-
    secrets: [ <secret> ]
    headers: { X-Type: "${event.type}" }
  warns: true

- name: a header that is null
  since: 0.2.0
  destination: |-
    secrets: [ <secret> ]
    headers: { X-Type: null }
  warns: true

- name: a password from an empty variable
  since: 0.2.0
  destination: |-
    secrets: [ <secret> ]
    auth: { basic: { username: u, password: "${EMPTY}" } }
  env:
    EMPTY: ""
  warns: true

- name: a bearer from an empty variable
  since: 0.2.0
  destination: |-
    secrets: [ <secret> ]
    auth: { bearer: "${EMPTY}" }
  env:
    EMPTY: ""
  warns: true

- name: empty variables of secrets
  since: 0.2.0
  env:
    CDC_RELAY_DESTINATIONS_0_AUTH_BEARER: ""
    CDC_RELAY_DESTINATIONS_0_SECRETS_FILE: ""
  warns: true

- name: an empty secrets file beside secrets
  since: 0.2.0
  destination: |-
    secrets: [ <secret> ]
    secrets_file: <dir>/secrets
  files:
    secrets: ""
  warns: true

- name: a password file that begins with a hash
  since: 0.2.0
  destination: |-
    secrets: [ <secret> ]
    auth: { basic: { username: u, password_file: <dir>/password } }
  files:
    password: "#my pass\n"
  warns: true

- name: an encryption key that is null
  since: 0.2.0
  config: |-
    destinations_table: { enabled: true, encryption_key: null }
  warns: true

- name: an encryption key from an empty variable
  since: 0.2.0
  config: |-
    destinations_table: { enabled: true, encryption_key: "${EMPTY}" }
  env:
    EMPTY: ""
  warns: true

- name: a token endpoint that redirects
  since: 0.2.0
  destination: |-
    secrets: [ <secret> ]
    auth: { oauth2: { token_url: "<receiver>/moved", client_id: c, client_secret: s } }

- name: the class of permanent statuses
  since: 0.2.0
  destination: |-
    secrets: [ <secret> ]
    permanent: [ 4xx ]
  warns: true

- name: credentials and headers from files
  since: 0.2.0
  destination: |-
    secrets: [ <secret> ]
    method: PUT
    auth: { bearer_file: <dir>/token }
    headers: { X-Key_file: <dir>/token, X-Version: "2" }
  files:
    token: "abc\n"

- name: forms of release 0.3.0
  since: 0.3.0
  destination: |-
    secrets: [ <secret> ]
    timeout: 1 min
    method: put
    headers: { X-A: "${EMPTY:+y}", X-B: "$${B}", X-C: $WORD, X-D: 1.10 }
  config: |-
    window: { bytes: 64Mi }
    parking: { enabled: yes }
  env:
    EMPTY: ""
    WORD: "w"

- name: an empty admin token
  since: 0.2.0
  files:
    cdc-relay.yaml: |
      database: { url: "postgres://127.0.0.1/none" }
      admin: { listen: "127.0.0.1:0", token: "${EMPTY}" }
  env: { EMPTY: "" }
  steps: [ { run: config check, refused: true } ]

- name: an unknown key
  config: "windows: {}"
  steps: [ { run: init, refused: true } ]

- name: a config after an empty document
  since: 0.2.0
  files:
    cdc-relay.yaml: |
      ---
      ---
      database: { url: "postgres://127.0.0.1/none" }
  steps: [ { run: config check } ]
