name: fleet
on:
  pull_request:
  merge_group:
  push:
    branches: ["**"]
permissions: {contents: read, packages: read}
defaults:
  run: {shell: bash}
jobs:
  plan:
    # A skipped job counts as passed, so that of a push must not have the name of the required check.
    name: ${{ github.event_name == 'push' && 'no plan' || 'plan' }}
    if: github.event_name != 'push'
    runs-on: ubuntu-latest
    container:
      image: registry.example.com/platform/fleet-tools:1
      credentials: {username: "${{ vars.IMAGE_USER }}", password: "${{ secrets.IMAGE_PASSWORD }}"}
    permissions: {contents: read, packages: read, pull-requests: write}
    concurrency: {group: "plan-${{ github.ref }}", cancel-in-progress: true}
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0, submodules: recursive}
      # HEAD merges the pull request into its first parent. The base branch may have moved since.
      - env:
          QUEUE_BASE: ${{ github.event.merge_group.base_sha }}
        run: |
          git config --global --add safe.directory '*'
          solar-controller plan --from-git "${QUEUE_BASE:-HEAD^1}" -R -f fleet/ -n fleet \
            --server-side --render -o markdown --fail-on uninstall,hold,bypass,danger,doubt | tee plan.md > "$GITHUB_STEP_SUMMARY"
      - name: Comment
        if: ${{ !cancelled() && github.event.pull_request.head.repo.full_name == github.repository }}
        env:
          TOKEN: ${{ github.token }}
          NUMBER: ${{ github.event.number }}
          MARKER: <!-- solar-controller plan fleet -->
        run: |
          api() { curl "$GITHUB_API_URL/repos/$GITHUB_REPOSITORY/issues/$1" "${@:2}" -fsS -H "Authorization: Bearer $TOKEN"; }
          send() { jq -Rs '{body: (env.MARKER + "\n" + .)}' plan.md | api "$2" -X "$1" --json @- -o /dev/null; }
          id=$(api "$NUMBER/comments?per_page=100" |
            jq 'first(.[] | select(.user.login == "github-actions[bot]" and (.body | startswith(env.MARKER))).id)')
          if [ -n "$id" ]; then send PATCH "comments/$id"; else send POST "$NUMBER/comments"; fi
  # `apply` has its own lock. `concurrency` would cancel a pending job, and nothing would follow that commit.
  apply:
    if: github.event_name == 'push' && github.ref_name == github.event.repository.default_branch
    runs-on: ubuntu-latest
    container:
      image: registry.example.com/platform/fleet-tools:1
      credentials: {username: "${{ vars.IMAGE_USER }}", password: "${{ secrets.IMAGE_PASSWORD }}"}
    environment: fleet
    env: {KUBECONFIG: /tmp/kubeconfig}
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0, submodules: recursive}
      - env:
          CLUSTER_LOGIN: ${{ secrets.KUBECONFIG }}
          REGISTRY_LOGIN: ${{ secrets.REGISTRY_CONFIG }}
        run: |
          git config --global --add safe.directory '*'
          printenv CLUSTER_LOGIN > "$KUBECONFIG"
          printenv REGISTRY_LOGIN > "$RUNNER_TEMP/registry.json"
          solar-controller apply -R -f fleet/ -n fleet --prune --push oci://registry.example.com/apps \
            --registry-config "$RUNNER_TEMP/registry.json"
  follow:
    needs: apply
    runs-on: ubuntu-latest
    container:
      image: registry.example.com/platform/fleet-tools:1
      credentials: {username: "${{ vars.IMAGE_USER }}", password: "${{ secrets.IMAGE_PASSWORD }}"}
    environment: fleet-follow
    env: {KUBECONFIG: /tmp/kubeconfig}
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0, submodules: recursive}
      - env:
          CLUSTER_LOGIN: ${{ secrets.KUBECONFIG }}
        run: |
          git config --global --add safe.directory '*'
          printenv CLUSTER_LOGIN > "$KUBECONFIG"
          code=0
          solar-controller wait -n fleet --timeout 1h -o markdown > "$GITHUB_STEP_SUMMARY" || code=$?
          [ "$code" = 3 ] || exit "$code"
          echo "::warning::This commit does not run everywhere yet. The job summary says what it waits for."
