# Trains the models of a shop every month, and rolls out the better ones. Set the variable FOOTFALL_NODE to the address
# of a node that the runner reaches, and the secret FOOTFALL_TOKEN to a token for it.
name: models
on:
  schedule:
    - cron: "17 3 1 * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency: models
jobs:
  models:
    if: vars.FOOTFALL_NODE != ''
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container: golang:1.26.8-bookworm
    env:
      FOOTFALL_NODE: ${{ vars.FOOTFALL_NODE }}
      FOOTFALL_TOKEN: ${{ secrets.FOOTFALL_TOKEN }}
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with: {persist-credentials: false}
      - name: test
        run: make test-python
      - name: train
        run: make models-train
      - name: evaluate
        run: make models-evaluate
      - name: gate
        run: make models-gate
      - name: publish
        run: make models-publish
      - name: deploy
        run: make models-deploy
