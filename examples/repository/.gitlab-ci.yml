default:
  image: registry.example.com/platform/fleet-tools:1
variables: {GIT_DEPTH: "0", GIT_SUBMODULE_STRATEGY: recursive, GIT_SUBMODULE_FORCE_HTTPS: "true"}
# GitLab would cancel a pipeline whose `apply` has not started, and nothing would follow that commit.
workflow: {auto_cancel: {on_new_commit: none}}
plan:
  stage: test
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  variables:
    MARKER: <!-- solar-controller plan fleet -->
  script:
    # The first variable is only set if HEAD is a merged result.
    - |
      solar-controller plan --from-git "${CI_MERGE_REQUEST_TARGET_BRANCH_SHA:-$CI_MERGE_REQUEST_DIFF_BASE_SHA}" \
        -R -f fleet/ -n fleet \
        --server-side --render -o markdown --fail-on uninstall,hold,bypass,danger,doubt > plan.md
  # A fork gets no GITLAB_TOKEN, and so no comment.
  artifacts: {expose_as: plan, paths: [plan.md], when: always}
  after_script:
    - cat plan.md
    - |
      api() { curl "$CI_API_V4_URL/$1" "${@:2}" -fsS -H "Authorization: Bearer $GITLAB_TOKEN"; }
      send() { jq -Rs '{body: (env.MARKER + "\n" + .)}' plan.md | api "$2" -X "$1" --json @- -o /dev/null; }
      notes="projects/$CI_MERGE_REQUEST_PROJECT_ID/merge_requests/$CI_MERGE_REQUEST_IID/notes"
      id=$(api "$notes?per_page=100" |
        jq --argjson me "$(api user)" 'first(.[] | select(.author.id == $me.id and (.body | startswith(env.MARKER))).id)')
      if [ -n "$id" ]; then send PUT "$notes/$id"; else send POST "$notes"; fi
apply:
  stage: deploy
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  environment: {name: fleet, action: access}
  # These jobs start in any order. One for an older commit writes nothing.
  resource_group: fleet
  script:
    - |
      solar-controller apply -R -f fleet/ -n fleet --prune --push oci://registry.example.com/apps \
        --registry-config "$REGISTRY_CONFIG"
follow:
  stage: deploy
  needs: [apply]
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  environment: {name: fleet-follow, action: access}
  timeout: 70m
  allow_failure: {exit_codes: [3]}
  script:
    # Without `exit`, some runners report every failure as 1.
    - solar-controller wait -n fleet --timeout 1h || exit $?
