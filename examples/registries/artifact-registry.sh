#!/usr/bin/env bash
# Prints a login for Google Artifact Registry, in the format of Docker. ID_TOKEN is the job's OIDC token for the audience sts.googleapis.com.
set -euo pipefail
# Replace the provider, which must allow that audience, and the account, which may pull and push. Your CI's environment `fleet` must be
# a workload identity user of the account.
provider=projects/123456789012/locations/global/workloadIdentityPools/ci/providers/ci
account=fleet-pipeline@example-project.iam.gserviceaccount.com
registry=europe-docker.pkg.dev

scope=https://www.googleapis.com/auth/cloud-platform
post() { curl --fail --silent --show-error "$@"; }
federated=$(post https://sts.googleapis.com/v1/token --data grant_type=urn:ietf:params:oauth:grant-type:token-exchange \
    --data requested_token_type=urn:ietf:params:oauth:token-type:access_token \
    --data subject_token_type=urn:ietf:params:oauth:token-type:jwt --data-urlencode "subject_token=$ID_TOKEN" \
    --data-urlencode "audience=//iam.googleapis.com/$provider" --data-urlencode "scope=$scope" | jq -er .access_token)
post "https://iamcredentials.googleapis.com/v1/projects/-/serviceAccounts/$account:generateAccessToken" \
    --header "Authorization: Bearer $federated" --json "{\"scope\": [\"$scope\"]}" |
    jq -e --arg host "$registry" '{auths: {($host): {username: "oauth2accesstoken", password: .accessToken}}}'
