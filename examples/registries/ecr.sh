#!/usr/bin/env bash
# Prints a login for Amazon ECR, in the format of Docker. ID_TOKEN is the job's OIDC token for the audience sts.amazonaws.com.
set -euo pipefail
# Replace the role. It must trust your CI's environment `fleet`, and may get tokens, pull and push.
role=arn:aws:iam::123456789012:role/fleet-pipeline
registry=123456789012.dkr.ecr.eu-west-1.amazonaws.com

domain=${registry#*.dkr.ecr*.}
post() { curl --fail --silent --show-error --header 'Accept: application/json' "$@"; }
session=$(post "https://sts.$domain/" --data 'Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleSessionName=fleet' \
    --data-urlencode "RoleArn=$role" --data-urlencode "WebIdentityToken=$ID_TOKEN" |
    jq -e .AssumeRoleWithWebIdentityResponse.AssumeRoleWithWebIdentityResult.Credentials)
post "https://api.ecr.$domain/" --aws-sigv4 "aws:amz:${domain%%.*}:ecr" \
    --user "$(jq -r '.AccessKeyId + ":" + .SecretAccessKey' <<<"$session")" \
    --header "X-Amz-Security-Token: $(jq -r .SessionToken <<<"$session")" \
    --header 'X-Amz-Target: AmazonEC2ContainerRegistry_V20150921.GetAuthorizationToken' \
    --header 'Content-Type: application/x-amz-json-1.1' --data '{}' |
    jq -e --arg host "$registry" '{auths: {($host): {auth: .authorizationData[0].authorizationToken}}}'
