# Each case runs config check and destination test main.

- name: a 48-byte key and a plain secret
  since: 0.2.0
  destination: |-
    secrets_file: <dir>/secrets
  files:
    secrets: "whsec_QUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJD\nplainsecret1\n"
  keys:
    - "whsec_QUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJD"
    - "plainsecret1"
  warns: true

- name: a 48-byte key and a secret in base64
  since: 0.2.0
  destination: |-
    secrets_file: <dir>/secrets
  files:
    secrets: "whsec_QUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJD\nQUJDQUJDQUJDQUJDQUJDQQ==\n"
  keys:
    - "whsec_QUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJD"
    - "QUJDQUJDQUJDQUJDQUJDQQ=="
    - "whsec_QUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQQ=="
  warns: true

- name: a key and a password with a hash
  since: 0.2.0
  destination: |-
    secrets_file: <dir>/secrets
  files:
    secrets: "<secret>\n#Xy7!pass\n"
  keys:
    - "#Xy7!pass"
  warns: true

- name: a password with a hash and a plain secret
  since: 0.2.0
  destination: |-
    secrets_file: <dir>/secrets
  files:
    secrets: "#Xy7!pass\nplain\n"
  keys:
    - "#Xy7!pass"
    - "plain"
  warns: true

- name: a key and a word with a hash
  since: 0.2.0
  destination: |-
    secrets_file: <dir>/secrets
  files:
    secrets: "#old\n<secret>\n"
  keys:
    - "#old"
  warns: true

- name: a wrapped key
  since: 0.3.0
  destination: |-
    secrets_file: <dir>/secrets
  files:
    secrets: "whsec_QUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQU\nJDQUJD\n"
  keys:
    - "whsec_QUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJD"

- name: a secrets file with a comment
  since: 0.2.0
  destination: |-
    secrets_file: <dir>/secrets
  files:
    secrets: "# since May\n<secret>\n"
  keys:
    - "# since May"

- name: a variable with a trailing newline
  since: 0.2.0
  env:
    CDC_RELAY_DESTINATIONS_0_SECRETS: "plain\n"
  keys:
    - "plain"
    - "plain\n"
  warns: true

- name: a variable with a leading space
  since: 0.2.0
  env:
    CDC_RELAY_DESTINATIONS_0_SECRETS: " plain, other"
  keys:
    - "plain"
    - " plain"
    - "other"
    - " other"
  warns: true

- name: a secret with the name of a variable
  since: 0.2.0
  destination: |-
    secrets: [ "p-$HOME" ]
  env:
    HOME: "/home"
  keys:
    - "p-$HOME"
    - "p-/home"
  warns: true

- name: a secret in a block
  since: 0.2.0
  destination: |-
    secrets:
      - |
        plain
    method: POST
  keys:
    - "plain"
    - "plain\n"
  warns: true

- name: a password with a trailing newline
  since: 0.2.0
  destination: |-
    secrets: [ <secret> ]
    auth: { basic: { username: u, password: "${PASSWORD}" } }
  env:
    PASSWORD: "pw\n"
  warns: true

- name: secrets from variables
  since: 0.2.0
  destination: |-
    secrets: [ "${NEW}", "${OLD:-default}" ]
  env:
    NEW: "new"
  keys:
    - "new"
    - "default"
