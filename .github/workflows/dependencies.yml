# An advisory can appear without any commit, so the dependencies are also checked by the calendar.
name: dependencies

on:
  schedule:
    - cron: "23 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  deny:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: rust:1.100-trixie
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: bash .ci/dependencies --require-advisories
