# What must pass before a change lands.
name: gate
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  gate:
    uses: ./.github/workflows/parts.yml
    with: { list: GATE }
