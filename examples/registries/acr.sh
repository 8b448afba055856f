#!/usr/bin/env bash
# Prints a login for Azure Container Registry, in the format of Docker. ID_TOKEN is the job's OIDC token for the audience api://AzureADTokenExchange.
set -euo pipefail
# Replace the tenant and the client. The identity needs a federated credential for your CI's environment `fleet`, and may pull and push.
tenant=00000000-0000-0000-0000-000000000002
client=00000000-0000-0000-0000-000000000003
registry=example.azurecr.io

post() { curl --fail --silent --show-error "$@"; }
access=$(post "https://login.microsoftonline.com/$tenant/oauth2/v2.0/token" --data "grant_type=client_credentials&client_id=$client" \
    --data client_assertion_type=urn:ietf:params:oauth:client-assertion-type:jwt-bearer --data-urlencode "client_assertion=$ID_TOKEN" \
    --data-urlencode scope=https://containerregistry.azure.net/.default | jq -er .access_token)
post "https://$registry/oauth2/exchange" --data "grant_type=access_token&service=$registry&tenant=$tenant" \
    --data-urlencode "access_token=$access" |
    jq -e --arg host "$registry" '{auths: {($host): {username: "00000000-0000-0000-0000-000000000000", password: .refresh_token}}}'
