name: fleet
on:
  pull_request:
  push:
    branches: [main]
jobs:
  plan:
    if: github.event_name == 'pull_request'
    runs-on: ubuntu-latest
    container: registry.example.com/platform/fleet-tools:1
    permissions: {contents: read, pull-requests: write}
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0}
      - run: |
          git config --global --add safe.directory "$PWD"
          solar-controller plan --from-git "origin/$GITHUB_BASE_REF" -R -f fleet/ --targets targets.yaml \
            --server-side --render -o markdown --fail-on uninstall,hold,danger,doubt > plan.md
      - if: ${{ !cancelled() }}
        env:
          GH_TOKEN: ${{ github.token }}
          NUMBER: ${{ github.event.number }}
        run: gh pr comment "$NUMBER" --body-file plan.md --edit-last --create-if-none
  apply:
    if: github.event_name == 'push'
    runs-on: ubuntu-latest
    container: registry.example.com/platform/fleet-tools:1
    environment: fleet
    concurrency: fleet
    env: {KUBECONFIG: /tmp/kubeconfig, KUBECTL_APPLYSET: "true"}
    steps:
      # A job that is run again must not apply its old commit.
      - uses: actions/checkout@v4
        with: {ref: main}
      - env:
          CLUSTER_LOGIN: ${{ secrets.KUBECONFIG }}
          REGISTRY_LOGIN: ${{ secrets.REGISTRY_CONFIG }}
        run: |
          git config --global --add safe.directory "$PWD"
          printenv CLUSTER_LOGIN > "$KUBECONFIG"
          printenv REGISTRY_LOGIN > "$RUNNER_TEMP/registry.json"
          solar-controller build -R -f fleet/ --push oci://registry.example.com/apps \
            --registry-config "$RUNNER_TEMP/registry.json" > "$RUNNER_TEMP/built.yaml"
          kubectl apply --server-side --prune --applyset=fleet -n fleet -f "$RUNNER_TEMP/built.yaml"
  follow:
    needs: apply
    runs-on: ubuntu-latest
    container: registry.example.com/platform/fleet-tools:1
    environment: fleet
    env: {KUBECONFIG: /tmp/kubeconfig}
    steps:
      - env:
          CLUSTER_LOGIN: ${{ secrets.KUBECONFIG }}
        run: |
          printenv CLUSTER_LOGIN > "$KUBECONFIG"
          staged=$(kubectl get releases -n fleet -o jsonpath='{.items[?(@.spec.rollout)].metadata.name}')
          for name in $staged; do solar-controller rollout status "fleet/$name" --timeout=1h; done
