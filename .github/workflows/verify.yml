# What else must pass before a release, each night with a new seed.
name: verify
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  verify:
    uses: ./.github/workflows/parts.yml
    with:
      list: PARTS
      seed: ${{ github.run_number }}
