default:
  image: registry.example.com/platform/fleet-tools:1
plan:
  stage: test
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  variables: {GIT_DEPTH: "0"}
  script:
    - |
      solar-controller plan --from-git "$CI_MERGE_REQUEST_DIFF_BASE_SHA" -R -f fleet/ --targets targets.yaml \
        --server-side --render -o markdown --fail-on uninstall,hold,danger,doubt > plan.md
  after_script:
    - glab mr note "$CI_MERGE_REQUEST_IID" --unique --message "$(cat plan.md)"
apply:
  stage: deploy
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  resource_group: fleet
  variables: {KUBECTL_APPLYSET: "true"}
  script:
    # A job that is run again must not apply its old commit.
    - git fetch origin "$CI_DEFAULT_BRANCH"
    - git checkout --detach FETCH_HEAD
    - |
      solar-controller build -R -f fleet/ --push oci://registry.example.com/apps \
        --registry-config "$REGISTRY_CONFIG" > built.yaml
    - kubectl apply --server-side --prune --applyset=fleet -n fleet -f built.yaml
follow:
  stage: deploy
  needs: [apply]
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  script:
    - staged=$(kubectl get releases -n fleet -o jsonpath='{.items[?(@.spec.rollout)].metadata.name}')
    - for name in $staged; do solar-controller rollout status "fleet/$name" --timeout=1h; done
